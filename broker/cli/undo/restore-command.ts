// `logloom restore`: starts a restore of the past on the broker, and follows it (docs/operate/undo.md).

import { type Command, Option } from 'commander'
import type { Connection } from '../../../client/connection/connection.ts'
import type { RestoreDescription, RestoreProgress } from '../../../wire/responses/restores.ts'
import { restoreWarnings } from '../../../wire/text/restores.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withConnection } from '../base/broker-client.ts'
import { exitCodes, UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { collect, examples, type GlobalOptions, integer, keyValue } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { progressLine } from '../base/progress.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { type AsOfFlags, addAsOfOptions, asOfFrom } from './as-of.ts'
import { formatRestore, formatRestores, withIsoTimes } from './format-restore.ts'

interface RestoreFlags extends GlobalOptions, AsOfFlags {
  readonly topic?: readonly string[]
  readonly table?: readonly string[]
  readonly queue?: readonly string[]
  readonly group?: readonly string[]
  readonly rename?: Readonly<Record<string, string>>
  readonly replaceOffsets?: boolean
  readonly dryRun?: boolean
  readonly list?: boolean
  readonly cancel?: number
}

const selectingFlags = ['topic', 'table', 'queue', 'group', 'asOf', 'before', 'rename', 'dryRun']

export function addRestoreCommand(program: Command): void {
  const command = program
    .command('restore')
    .description(
      'undo a mistake, or bring back topics, tables, queues or offsets as of a past moment',
    )
    .option(
      '--topic <name>',
      'restore this topic, with the offsets of its groups; repeatable',
      collect,
    )
    .option('--table <name>', 'restore this table; repeatable', collect)
    .option('--queue <name>', 'restore this queue; repeatable', collect)
    .option('--group <name>', "restore this group's offsets; repeatable", collect)
  addAsOfOptions(command)
    .option('--rename <old=new>', 'restore a copy under another name; repeatable', keyValue)
    .option('--replace-offsets', 'replace the offsets that a group has now')
    .option('--dry-run', 'show what would be restored, and check that it can be')
    .addOption(
      new Option('--list', 'list the restores of the last hour').conflicts([
        ...selectingFlags,
        'cancel',
      ]),
    )
    .addOption(
      new Option('--cancel <id>', 'stop a running restore')
        .argParser(integer(1))
        .conflicts(selectingFlags),
    )
    .addOption(new Option('--temp-dir <dir>').hideHelp())
    .addHelpText(
      'after',
      examples(
        'logloom restore --topic orders --before 17',
        'logloom restore --table users --as-of -10m --rename users=users_old',
        'logloom restore --group billing --as-of 2026-01-31T08:00:00Z --replace-offsets',
        'logloom restore --cancel 3',
      ),
    )
    .action((_, self: Command) => {
      const o: RestoreFlags = self.optsWithGlobals()
      if (o.cancel !== undefined) return cancel(o, o.cancel)
      return o.list === true ? list(o) : restore(o)
    })
}

async function restore(o: RestoreFlags): Promise<void> {
  const asOf = asOfFrom(o)
  const topics = [...new Set([...(o.topic ?? []), ...(o.table ?? []), ...(o.queue ?? [])])]
  const groups = [...new Set(o.group)]
  const hint = '`logloom history` lists recent changes, each with its command'
  if (topics.length + groups.length === 0 && asOf?.event === undefined)
    throw new UsageError('restore: specify --topic, --table, --queue or --group', hint)
  if (asOf === undefined) throw new UsageError('restore: specify --as-of or --before', hint)
  const selected = [...topics, ...groups]
  const unknown = Object.keys(o.rename ?? {}).find(name => !selected.includes(name))
  if (unknown !== undefined && selected.length > 0)
    throw new UsageError(
      `restore: --rename names ${unknown}, which is not restored`,
      'use --rename OLD=NEW',
    )
  const { rename, replaceOffsets, dryRun } = o
  const fields = withoutUndefined({
    asOf: withoutUndefined(asOf),
    topics,
    groups,
    rename,
    replaceOffsets,
    dryRun,
  })
  await withConnection(o.url, async connection => {
    const started = await connection.call('startRestore', fields)
    const result = await follow(connection, started['restore'] as RestoreDescription, o)
    for (const warning of restoreWarnings(result)) warn(warning, o.format)
    return writeResult(o.format, withIsoTimes(result), formatRestore(result))
  })
}

/** @throws the restore's error */
async function follow(
  connection: Connection,
  started: RestoreDescription,
  o: RestoreFlags,
): Promise<RestoreDescription> {
  const bar = progressLine(o)
  const release = onInterrupt(signal => {
    bar.end()
    const { id } = started
    warn(
      `restore ${id} continues on the broker; \`logloom restore --cancel ${id}\` stops it`,
      o.format,
    )
    process.exit(exitCodes.stoppedBy[signal])
  })
  let lastReason: string | undefined
  const onProgress = ({ stage, done, total, reason }: RestoreProgress): void => {
    if (reason !== undefined && reason !== lastReason) {
      bar.end()
      warn(`restore ${started.id} is waiting, because ${reason}`, o.format)
    }
    lastReason = reason
    if (total > 0 && reason === undefined) bar.show(stage, { done, total, unit: 'bytes' })
  }
  const { followRestore } = await import('../../../client/admin/restores.ts')
  return followRestore(connection, started, { onProgress }).finally(() => {
    bar.end()
    release()
  })
}

function list({ url, format }: RestoreFlags): Promise<void> {
  return withConnection(url, async connection => {
    const response = await connection.call('listRestores', {})
    const restores = response['restores'] as readonly RestoreDescription[]
    return writeResult(format, { restores: restores.map(withIsoTimes) }, formatRestores(restores))
  })
}

function cancel({ url, format }: RestoreFlags, restoreId: number): Promise<void> {
  return withConnection(url, async connection => {
    const response = await connection.call('cancelRestore', { restoreId })
    const result = response['restore'] as RestoreDescription
    const { outcome } = result
    const text =
      outcome === 'cancelled'
        ? `cancelled restore ${restoreId}`
        : `restore ${restoreId} had already ended: ${outcome}`
    return writeResult(format, withIsoTimes(result), `${text}\n`)
  })
}
