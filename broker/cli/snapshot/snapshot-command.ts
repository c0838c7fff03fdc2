// `logloom snapshot …`: creates, lists and restores backups of a cluster (docs/operate/backup.md).

import { type Command, Option } from 'commander'
import { copyOfConfigKey } from '../../../wire/copies.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { withConnection } from '../base/broker-client.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import {
  collect,
  duration,
  type GlobalOptions,
  globalsOf,
  integer,
  keyValue,
  subcommandFactory,
} from '../base/options.ts'
import { writeJson, writeText } from '../base/output.ts'
import { progressLine } from '../base/progress.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { type AsOfFlags, addAsOfOptions, asOfFrom } from '../undo/as-of.ts'
import type { RestoreOptions, RestoreResult } from './snapshot-restore.ts'

interface CreateFlags extends GlobalOptions, AsOfFlags {
  readonly security: boolean
  readonly holdMs?: number
  readonly force?: boolean
}

interface RestoreFlags extends GlobalOptions {
  readonly topic?: readonly string[]
  readonly prefix?: string
  readonly rename?: Readonly<Record<string, string>>
  readonly dryRun?: boolean
  readonly drop?: boolean
  readonly withSecurity?: boolean
  readonly zookeeper: boolean
  readonly offsetJump?: number
  readonly move?: boolean
}

const copiesShown = 10

export function addSnapshotCommand(program: Command): void {
  const snapshot = program.command('snapshot').description('back up and restore topics and groups')
  const add = subcommandFactory(snapshot)
  const creation = add(
    'create',
    'write a consistent snapshot of the cluster to a file',
    'create /backup/',
    'create monday.snapshot --format json',
    'create before-the-deploy.snapshot --as-of -2h',
  )
  addAsOfOptions(creation)
    .argument('<path>', 'output file, or a directory to create it in')
    .option(
      '--hold-ms <ms>',
      'how long retention stays paused if this command stops responding: 60000, 60s, 5m',
      duration('ms', 1000, 600_000),
    )
    .option('--no-security', 'omit API key hashes, SCRAM users, ACLs and quotas')
    .option(
      '--force',
      'succeed even if the snapshot lacks unreadable records, or rows of a damaged table',
    )
    .action((path: string, _, command: Command) => create(path, command.optsWithGlobals()))
  add('list', 'list the snapshots in a directory', 'list /backup --verify')
    .argument('[folder]', 'directory to list', '.')
    .option('--verify', 'verify each file in full')
    .action((folder: string, o: { readonly verify?: boolean }, command: Command) =>
      list(folder, o.verify === true, globalsOf(command)),
    )
  add(
    'restore',
    'restore topics and groups from a snapshot, atomically',
    'restore monday.snapshot --dry-run',
    'restore monday.snapshot --topic orders --prefix restored-',
  )
    .argument('<file>', 'output of `logloom snapshot create`')
    .option('--topic <name>', 'restore only this topic; repeatable', collect)
    .option('--prefix <text>', 'prefix for restored topic names')
    .option('--rename <old=new>', 'restore a topic under another name; repeatable', keyValue)
    .option(
      '--with-security',
      'also add API keys, SCRAM users, ACLs and quotas; existing ones are kept',
    )
    .option('--no-zookeeper', 'leave out the ZooKeeper nodes, as --topic, --prefix and --rename do')
    .addOption(
      new Option(
        '--move',
        'continue the offsets without a jump, because no client has written since the snapshot',
      ).conflicts('offsetJump'),
    )
    .option(
      '--offset-jump <n>',
      'skip only n offsets in each partition; choose more than any partition has advanced since the snapshot',
      integer(1, 2 ** 32),
    )
    .option('--dry-run', 'check the file and the cluster without restoring')
    .option('--drop', 'discard an unfinished restore of this file')
    .action((file: string, _, command: Command) => restore(file, command.optsWithGlobals()))
  add('unfinished', 'list unfinished restores, whose topics are still hidden', 'unfinished')
    .option('--drop <restore>', 'discard this restore; the snapshot file is not needed')
    .action((_, command: Command) => unfinished(command.optsWithGlobals()))
}

interface UnfinishedFlags extends GlobalOptions {
  readonly drop?: string
}

async function unfinished(o: UnfinishedFlags): Promise<void> {
  await withConnection(o.url, async connection => {
    if (o.drop !== undefined) {
      const { topics } = await connection.call('dropRestore', { restore: o.drop })
      if (o.format === 'json') return writeJson({ dropped: topics })
      return writeText(`dropped ${pluralize(Number(topics), 'topic')} of an unfinished restore\n`)
    }
    const { restores } = await connection.call('describeRestore')
    if (o.format === 'json') return writeJson({ restores })
    const found = restores as readonly { restore: string; topics: number; bytes: number }[]
    const rows = found.map(({ bytes, restore: id, topics }) => [id, topics, formatBytes(bytes)])
    return writeText(formatTable(['RESTORE', 'TOPICS', 'SIZE'], rows))
  })
}

async function create(path: string, o: CreateFlags): Promise<void> {
  const { createSnapshot } = await import('./snapshot-create.ts')
  const asOf = asOfFrom(o)
  const bar = progressLine(o)
  await withConnection(o.url, async connection => {
    const created = await createSnapshot(connection, path, {
      security: o.security,
      force: o.force === true,
      ...(asOf && { past: { asOf } }),
      onReplay: (done, all) => bar.show('replaying', { done, total: all, unit: 'bytes' }),
      ...(o.holdMs === undefined ? {} : { holdMs: o.holdMs }),
      onProgress: (done, all) => bar.show('reading', { done, total: all, unit: 'records' }),
    }).finally(() => bar.end())
    const { bytes, openForMs, position, sha256, time, totals, unreadable, ...rest } = created
    if (openForMs > 0) {
      const seconds = Math.floor(openForMs / 1000)
      const warning =
        `a transaction had been open for ${seconds} s, so later records in its partitions are not in the ` +
        'snapshot, even committed ones: see `logloom transaction list`'
      warn(warning, o.format)
    }
    if (unreadable > 0) {
      const lost = pluralize(unreadable, 'unreadable offset')
      const message = `${created.path} was written, but is missing ${lost}`
      const hint =
        'keep the earlier snapshots, and see `logloom log verify`; --force accepts the loss'
      if (!o.force) throw new LogloomError('LOG_LOST', message, { path: created.path }, { hint })
      warn(message, o.format)
    }
    if (o.format === 'json')
      return writeJson({ ...rest, position, time: iso(time), bytes, sha256, totals })
    const fields = {
      FILE: created.path,
      POSITION: position,
      TIME: iso(time),
      ...counts(created),
      SIZE: formatBytes(bytes),
      SHA256: sha256,
    }
    return writeText(formatFields(fields))
  })
}

async function list(folder: string, verify: boolean, o: GlobalOptions): Promise<void> {
  const { listSnapshots } = await import('./snapshot-list.ts')
  const found = await listSnapshots(folder, { verify })
  if (found.some(({ state }) => state === 'corrupt')) process.exitCode = exitCodes.error
  if (o.format === 'json') {
    const snapshots = found.map(({ takenAt, ...each }) => {
      return { ...each, ...(takenAt === undefined ? {} : { takenAt: iso(takenAt) }) }
    })
    return writeJson({ snapshots })
  }
  const rows = found.map(each => [
    sanitize(each.name),
    each.takenAt === undefined ? null : iso(each.takenAt),
    each.position ?? null,
    each.topics ?? null,
    each.records ?? null,
    each.groups ?? null,
    formatBytes(each.fileBytes),
    sanitize(each.detail === undefined ? each.state : `${each.state}: ${each.detail}`),
  ])
  const header = ['NAME', 'CREATED', 'POSITION', 'TOPICS', 'RECORDS', 'GROUPS', 'SIZE', 'STATE']
  await writeText(formatTable(header, rows))
}

async function restore(file: string, o: RestoreFlags): Promise<void> {
  const { dropRestore, restoreSnapshot } = await import('./snapshot-restore.ts')
  const bar = progressLine(o)
  const options: RestoreOptions = {
    topics: o.topic,
    prefix: o.prefix,
    rename: o.rename,
    dryRun: o.dryRun,
    security: o.withSecurity,
    applications: o.zookeeper,
    offsetJump: o.move ? undefined : (o.offsetJump ?? 'auto'),
    warn: warning => warn(warning, o.format),
    onProgress: (stage, done, all) => bar.show(stage, { done, total: all, unit: 'bytes' }),
  }
  await withConnection(o.url, async connection => {
    if (o.drop === true) {
      const topics = await dropRestore(connection, file, options)
      if (o.format === 'json') return writeJson({ dropped: topics })
      return writeText(`dropped ${pluralize(topics, 'topic')} of an unfinished restore\n`)
    }
    const result = await restoreSnapshot(connection, file, options).finally(() => bar.end())
    for (const topic of result.kept ?? []) {
      warn(
        `${topic} already exists and is kept: to restore it too, use --prefix or --rename`,
        o.format,
      )
    }
    if (result.archive.rights > 0 && !result.isOwnSnapshot && !o.withSecurity && !o.dryRun) {
      const { rights } = result.archive
      const warning = `${rights} API keys, ACLs and quotas were not restored: see --with-security`
      warn(warning, o.format)
    }
    if (result.totals.rights > 0 && result.outcome === 'already restored') {
      const warning =
        'the topics were already restored, so this run added no API keys, ACLs or quotas. To add them, ' +
        'restore one topic under another name: --topic NAME --prefix new- --with-security'
      warn(warning, o.format)
    }
    return report(result, o)
  })
}

function report(result: RestoreResult, o: RestoreFlags): Promise<void> {
  const { outcome, position, sentBytes, skippedBytes, time, topics } = result
  if (o.format === 'json') return writeJson({ ...result, time: iso(time) })
  const fields = formatFields({
    OUTCOME: outcome,
    POSITION: position,
    TIME: iso(time),
    ...counts(result),
    SENT: formatBytes(sentBytes),
    SKIPPED: formatBytes(skippedBytes),
    JUMP: o.offsetJump ?? (result.offsetsJump ? 'yes' : 'no'),
  })
  const rows = topics.map(({ from, partitions, records, topic }) => [
    topic,
    from === topic ? null : from,
    partitions,
    records,
  ])
  const copies = topics.filter(({ copyOf }) => copyOf !== undefined).map(({ topic }) => topic)
  const note =
    copies.length === 0
      ? ''
      : `\nCopies, which groups read only by name: ${formatList(copies, copiesShown)}\n` +
        `To make one an ordinary topic: logloom topic alter NAME --unset ${copyOfConfigKey}\n`
  const table = formatTable(['TOPIC', 'FROM', 'PARTITIONS', 'OFFSETS'], rows)
  return writeText(`${fields}\n${table}${note}`)
}

function counts({
  totals,
  applications,
}: Pick<RestoreResult, 'totals' | 'applications'>): Record<string, number> {
  const { groups, partitions, records, shareGroups, topics } = totals
  const { zookeeper } = applications
  const nodes = zookeeper === undefined ? {} : { ZNODES: zookeeper }
  return {
    TOPICS: topics,
    PARTITIONS: partitions,
    RECORDS: records,
    GROUPS: groups + shareGroups,
    ...nodes,
  }
}

const iso = (ms: number): string => new Date(Math.min(ms, 8.64e15)).toISOString()

/** Replaces everything but printable ASCII, because file names and related messages are untrusted. */
function sanitize(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, '?')
}
