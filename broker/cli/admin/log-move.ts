// `logloom log move`: copies sealed segments to another loglet, one at a time, and serves them from there. With
// `--from-dir`, the broker does that for all segments of a log directory.

import { resolve } from 'node:path'
import type { Command } from 'commander'
import type { Admin, LogDescription, LogSegment, SegmentMove } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { withBroker } from '../base/broker-client.ts'
import { warn } from '../base/failure.ts'
import { examples, type GlobalOptions, globalsOf, integer } from '../base/options.ts'
import { writeJson, writeResult, writeText } from '../base/output.ts'
import { withProgress } from '../base/progress.ts'

type SegmentSelector = number | 'all'

interface DrainOptions {
  readonly fromDir?: string
  readonly node?: string
}

const logDirIdPattern = /^[0-9a-f]{16}$/

/** Copying a large segment can take hours. The broker continues even if this command exits. */
const moveTimeoutMs = 24 * 3600 * 1000

export function addMoveCommand(log: Command): void {
  const index = integer(0)
  log
    .command('move')
    .description(
      'move sealed segments to another loglet, or drain a log directory, with no downtime',
    )
    .argument('[segment]', 'segment index, or all', text => (text === 'all' ? text : index(text)))
    .argument('[spec]', 'destination, as for `logloom log switch`')
    .option('--from-dir <path>', 'instead, move everything out of this log directory (path or id)')
    .option('--node <id>', 'the node of that directory; by default the one at --url')
    .addHelpText(
      'after',
      examples(
        'logloom log move 0 striped:auto:file',
        'logloom log move all striped:auto:file',
        'logloom log move --from-dir /mnt/b',
      ),
    )
    .action(
      (
        segment: SegmentSelector | undefined,
        spec: string | undefined,
        { fromDir, node }: DrainOptions,
        command: Command,
      ) => {
        const o = globalsOf(command)
        if (fromDir !== undefined) {
          if (segment !== undefined) command.error('error: --from-dir takes no segment or spec')
          return withBroker(o.url, client => drain(client.admin(), fromDir, node, o))
        }
        if (node !== undefined) command.error('error: --node needs --from-dir')
        if (segment === undefined || spec === undefined)
          command.error(
            `error: missing required argument '${segment === undefined ? 'segment' : 'spec'}'`,
          )
        return withBroker(o.url, client => move(client.admin(), segment, spec, o))
      },
    )
}

async function drain(
  admin: Admin,
  dir: string,
  node: string | undefined,
  o: GlobalOptions,
): Promise<void> {
  const name = logDirIdPattern.test(dir) ? dir : resolve(dir)
  const request = admin.drainLogDir(name, { node, timeoutMs: moveTimeoutMs })
  const result = await withProgress(`draining ${name}`, o, request)
  const moved = pluralize(result.moved.length, 'segment')
  await writeResult(
    o.format,
    result,
    `drained ${result.path}: moved ${moved}; it can be removed from logDirs\n`,
  )
}

async function move(
  admin: Admin,
  segment: SegmentSelector,
  spec: string,
  o: GlobalOptions,
): Promise<void> {
  const moved: SegmentMove[] = []
  const moveOne = async (index: number): Promise<void> => {
    const request = admin.moveSegment(index, spec, { timeoutMs: moveTimeoutMs })
    const done = await withProgress(`moving segment ${index}`, o, request)
    moved.push(done)
    if (o.format === 'table') await writeText(formatMove(done))
  }
  if (segment === 'all') await moveAll(admin, spec, moveOne, o)
  else await moveOne(segment)
  if (o.format === 'json') await writeJson({ moved })
  else if (moved.length === 0) await writeText(`no sealed segments need to move to ${spec}\n`)
}

async function moveAll(
  admin: Admin,
  spec: string,
  moveOne: (index: number) => Promise<void>,
  o: GlobalOptions,
): Promise<void> {
  const before = await admin.describeLog()
  for (const { index } of before.segments.filter(segment => isMovable(segment, spec)))
    try {
      if (await needsMove(admin, index, spec)) await moveOne(index)
    } catch (error) {
      // The segment may have been trimmed or tiered during the copy.
      if (await needsMove(admin, index, spec)) throw error
    }
  const after = await admin.describeLog()
  warnIfTiered(after, spec, o)
  warnIfOpen(after, spec, o)
}

/** A lost segment has no data to copy, and a tiered one would just be tiered again, unless only its options change. */
function isMovable(segment: LogSegment, spec: string): boolean {
  if (segment.state !== 'sealed' || segment.spec === spec) return false
  return segment.tiered !== true || segment.spec.split('?')[0] === spec.split('?')[0]
}

async function needsMove(admin: Admin, index: number, spec: string): Promise<boolean> {
  const { segments } = await admin.describeLog()
  return segments.some(segment => segment.index === index && isMovable(segment, spec))
}

function warnIfTiered({ segments }: LogDescription, spec: string, { format }: GlobalOptions): void {
  const tiered = segments.filter(segment => segment.tiered === true && segment.spec !== spec)
  if (tiered.length === 0) return
  const left = `left ${pluralize(tiered.length, 'tiered segment')} on ${tiered[0]?.spec}`
  warn(`${left}: to bring them back, restart the broker without tierTo`, format)
}

function warnIfOpen({ segments }: LogDescription, spec: string, { format }: GlobalOptions): void {
  const open = segments.at(-1)
  if (open === undefined || open.spec === spec) return
  const remedy = 'use `logloom log switch` to move new writes'
  warn(`segment ${open.index} is open and stays on ${open.spec}: ${remedy}`, format)
}

function formatMove({ index, moved, from, to }: SegmentMove): string {
  return moved
    ? `moved segment ${index} from ${from} to ${to}\n`
    : `segment ${index} is already on ${to}\n`
}
