// `logloom log …`: inspect and reconfigure the shared log.

import { type Command, Option } from 'commander'
import { windowSecondsMax } from '../../../wire/load-history.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import type { VerifyResult } from '../../core/engine/verify-log.ts'
import { withBroker } from '../base/broker-client.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import {
  duration,
  type GlobalOptions,
  globalsOf,
  integer,
  subcommandFactory,
} from '../base/options.ts'
import { writeJson, writeResult, writeText } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { progressLine, withProgress } from '../base/progress.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { addMirrorCommand } from './log-mirror.ts'
import { addMoveCommand } from './log-move.ts'
import { addTakeoverCommand } from './log-takeover.ts'
import { addTrimCommand } from './log-trim.ts'
import { formatMirror } from './mirror-text.ts'
import { formatSegments } from './segment-table.ts'
import { warnIfStale } from './stale-warning.ts'
import { type SwitchOutcome, switchWithOutcome } from './switch-outcome.ts'

interface SwitchOptions {
  readonly expectedIndex?: number
}

interface TryFlags {
  /** In ms. */
  readonly for: number
  readonly keep?: boolean
  readonly yes?: boolean
}

interface VerifyOptions {
  readonly data?: string
  readonly logDirs?: string
  readonly logletModules?: string
}

export function addLogCommand(program: Command): void {
  const log = program
    .command('log')
    .description('switch the shared log to other storage; inspect, move, mirror or verify it')
  const add = subcommandFactory(log)
  add('describe', 'show the segment chain', 'describe', 'describe --format json').action(
    (_, command: Command) => describe(globalsOf(command)),
  )
  add(
    'switch',
    'seal the open segment and continue on another loglet, with no downtime',
    'switch striped:auto:file',
    'switch file,sync=1000ms',
    'switch striped:3,servers=disjoint:native',
  )
    .argument(
      '<spec>',
      'file, memory, striped:auto:file or striped:N:file; in a cluster native, striped:N:native or ' +
        'striped:N,servers=disjoint:native; append ,on=LABEL to select nodes, or ,sync=1000ms to fsync periodically; ' +
        'or a zookeeper://, etcd://, kafka:// or s3:// URL',
    )
    .option('--expected-index <n>', 'fail unless the open segment still has this index', integer(0))
    .action((spec: string, _, command: Command) => switchTo(spec, command.optsWithGlobals()))
  add(
    'switches',
    'show the verdicts on the last switches: gain, loss, no difference or not measurable',
    'switches',
    'switches 3',
  )
    .argument('[segment]', 'show the figures of the switch that opened this segment', integer(0))
    .action(async (segment: number | undefined, _, command: Command) => {
      const { logSwitches } = await import('./log-switches.ts')
      await logSwitches(segment, globalsOf(command))
    })
  add(
    'advise',
    'show the bottleneck under the current load, and suggest a log switch that would help',
    'advise',
    'advise --format json',
  ).action(async (_, command: Command) => {
    const { logAdvise } = await import('./log-advise.ts')
    await logAdvise(globalsOf(command), addressFlagsOf(command))
  })
  add(
    'try',
    'measure the live load, switch, measure again, and switch back',
    'try striped:4:file --for 60s',
    'try file,sync=1000ms --yes --keep',
  )
    .argument('<spec>', 'loglet spec, as for `logloom log switch`')
    .addOption(
      new Option('--for <time>', 'how long to measure each loglet: 60, 90s, up to 5m')
        .argParser(duration('s', 1000, windowSecondsMax * 1000))
        .default(60_000, '60s'),
    )
    .option('--keep', 'stay on the new loglet')
    .option('--yes', 'accept weaker durability without a prompt')
    .action(async (spec: string, o: TryFlags, command: Command) => {
      const { logTry } = await import('./log-try.ts')
      const seconds = Math.ceil(o.for / 1000)
      await logTry(spec, {
        ...o,
        ...globalsOf(command),
        seconds,
        addressFlags: addressFlagsOf(command),
      })
    })
  add('seal', 'seal the open segment and start a new one with the same spec', 'seal').action(
    (_, command: Command) => seal(globalsOf(command)),
  )
  add(
    'confirm-time',
    "after a clock jump, confirm that the broker's clock is right, so that expired data is deleted now",
    'confirm-time',
  ).action((_, command: Command) => confirmTime(globalsOf(command)))
  addMoveCommand(log)
  addMirrorCommand(log)
  add(
    'retire <spec>',
    'verify the log, then delete its leftover objects from a bucket prefix that it has moved out of; keeps the ' +
      'objects that fence old brokers',
    'retire s3://backups/orders',
  ).action((spec: string, _, command: Command) => retire(spec, globalsOf(command)))
  addTakeoverCommand(log)
  addTrimCommand(log)
  add(
    'verify',
    'read the whole log and report corrupt ranges',
    'verify',
    'verify --data ./.logloom',
  )
    .option('--data <dir>', "verify a stopped broker's data directory offline")
    .option('--log-dirs <list>', 'with --data: its log directories, if they are at other paths now')
    .option(
      '--loglet-modules <list>',
      'with --data: modules of custom loglets, as for `logloom start`',
    )
    .action((_, command: Command) => verify(command.optsWithGlobals()))
}

function addressFlagsOf(command: Command): readonly string[] {
  const values = command.optsWithGlobals<Record<string, string>>()
  return ['url', 'profile']
    .filter(name => command.getOptionValueSourceWithGlobals(name) === 'cli')
    .flatMap(name => [`--${name}`, values[name] as string])
}

function describe(o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const log = await client.admin().describeLog()
    warnIfStale(log, o)
    if (o.format === 'json') return writeJson(log)
    const { version, tail, applied, trim, segments, checkpoints = [], mirror } = log
    const fields = formatFields({ VERSION: version, TAIL: tail, APPLIED: applied, TRIM: trim })
    const rows = checkpoints.map(({ applied: at, bytes, createdAt, spec }) => [
      String(at),
      formatBytes(bytes),
      new Date(createdAt).toISOString(),
      spec,
    ])
    const stored =
      rows.length === 0 ? '' : `\n${formatTable(['CHECKPOINT', 'SIZE', 'CREATED', 'SPEC'], rows)}`
    const mirrored = mirror === undefined ? '' : `\n${formatMirror(mirror)}`
    return writeText(`${fields}\n${formatSegments(segments)}${stored}${mirrored}`)
  })
}

async function switchTo(spec: string, o: SwitchOptions & GlobalOptions): Promise<void> {
  const { expectedIndex } = o
  const request = { spec, expectedIndex, warn: (text: string) => warn(text, o.format) }
  await withBroker(o.url, async client => {
    const result = await switchWithOutcome(client.admin(), request)
    // Warn only if the switch succeeded.
    if (/(^|:)memory\b/.test(spec)) {
      const warning =
        'a memory loglet is not durable: new records will be lost when the broker stops'
      warn(warning, o.format)
    }
    const { promise } = result.opened
    if (/,sync=/.test(spec) && promise !== undefined) warn(promise, o.format)
    await report(result, o)
  })
}

async function seal(o: GlobalOptions): Promise<void> {
  await withBroker(o.url, async client => report(await client.admin().sealLog(), o))
}

function confirmTime(o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const result = await client.admin().confirmTime(Date.now())
    const [time, previous] = [result.time, result.previous].map(ms => new Date(ms).toISOString())
    return writeResult(
      o.format,
      result,
      `log time is ${time}, and was ${previous}\nthe clock is confirmed: expired data is deleted without a wait\n`,
    )
  })
}

function report(result: SwitchOutcome, o: GlobalOptions): Promise<void> {
  if (o.format === 'json') return writeJson(result)
  const { sealed, pauseMs, opened } = result
  return writeText(
    `sealed segment ${sealed.index} at ${sealed.end}, opened segment ${opened.index} ${opened.spec}, ` +
      `longest pause ${pauseMs === null ? 'unknown' : `${pauseMs} ms`}\n`,
  )
}

/** Long enough to read the whole log. */
const verifyTimeoutMs = 24 * 3600 * 1000

async function verifyDirectory(
  data: string,
  o: VerifyOptions & GlobalOptions,
): Promise<VerifyResult> {
  const { verifyOffline } = await import('./verify-offline.ts')
  const line = progressLine(o)
  return verifyOffline(
    data,
    (done, all) => line.show('verifying', { done, total: all, unit: 'entries' }),
    o.logDirs?.split(','),
    o.logletModules,
  ).finally(() => line.end())
}

async function verify(o: VerifyOptions & GlobalOptions): Promise<void> {
  const { data } = o
  const result = await (data === undefined
    ? withBroker(o.url, client =>
        withProgress('verifying', o, client.admin().verifyLog({ timeoutMs: verifyTimeoutMs })),
      )
    : verifyDirectory(data, o))
  if (!result.ok) process.exitCode = exitCodes.error
  if (o.format === 'json') return writeJson(result)
  const { ok, entries, bytes, damaged } = result
  const failure = damaged.every(({ kind }) => kind === 'mirror')
    ? 'only the mirror failed'
    : 'corrupt'
  const summary = `${ok ? 'ok' : failure}: ${entries} entries, ${formatBytes(bytes)}\n`
  const rows = damaged.map(({ from, to, kind, detail }) => [`${from}..${to}`, kind, detail])
  await writeText(
    rows.length === 0 ? summary : summary + formatTable(['RANGE', 'KIND', 'DETAIL'], rows),
  )
}

async function retire(spec: string, o: GlobalOptions): Promise<void> {
  const result = await withBroker(o.url, client =>
    withProgress('verifying', o, client.admin().retirePrefix(spec, { timeoutMs: verifyTimeoutMs })),
  )
  const text =
    `retired ${printableLine(spec)}: the log is complete; deleted ${pluralize(result.deleted, 'object')}\n` +
    'keep its object `metastore`, which stops the lost primary from starting again\n'
  await writeResult(o.format, result, text)
}
