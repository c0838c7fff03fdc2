// `logloom topic …`: create, list, describe, delete, alter and trim topics.

import type { Command } from 'commander'
import type { TopicDescription } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { sqlColumnsKey } from '../../../wire/sql.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { Preview } from '../../../wire/text/previews/preview.ts'
import { previewSettings, previewTrim } from '../../../wire/text/previews/topic-previews.ts'
import { formatBytes, formatDuration } from '../../../wire/text/units.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import {
  collect,
  type GlobalOptions,
  globalsOf,
  integer,
  keyValue,
  subcommandFactory,
} from '../base/options.ts'
import { writeJson, writeText } from '../base/output.ts'
import { parseStartOffset, type StartOffset } from '../base/start-offset.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { confirmOnTerminal, type GuardOptions, guard, withGuardFlags } from '../preview/guard.ts'

interface AlterOptions extends GuardOptions {
  readonly unset?: readonly string[]
  readonly config?: Record<string, string>
  readonly partitions?: number
}

interface TrimOptions extends GuardOptions {
  readonly before: StartOffset
  readonly partition?: number
}

interface Target {
  readonly partition: number
  readonly skipped?: number
}

interface Trimmed {
  readonly partition: number
  readonly startOffset: number
  readonly deleted: number
}

export function addTopicCommand(program: Command): void {
  const topic = program.command('topic').description('manage topics')
  const add = subcommandFactory(topic)
  add(
    'create',
    'create topics; if any already exists, none is created',
    'create orders --partitions 4',
    'create orders payments --config retention.ms=7d --if-not-exists',
  )
    .argument('<name...>', 'up to 249 letters, digits, dots, underscores and hyphens')
    .option(
      '--partitions <n>',
      "number of partitions (default: the broker's numPartitions)",
      integer(1),
    )
    .option('--config <key=value>', 'topic setting, such as retention.ms=7d; repeatable', keyValue)
    .option('--verifiable', 'sign its history, so that `logloom proof` can detect changes')
    .option('--if-not-exists', 'succeed if the topic already exists')
    .action(async (names: readonly string[], _, command: Command) =>
      (await import('./topic-changes.ts')).createTopics(names, command.optsWithGlobals()),
    )
  add('list', 'list topics', 'list', 'list --format json').action((_, command: Command) =>
    list(globalsOf(command)),
  )
  add('describe <name>', "show a topic's settings and partition offsets", 'describe orders').action(
    (name: string, _, command: Command) => describeTopic(name, globalsOf(command)),
  )
  withGuardFlags(
    add(
      'delete <name...>',
      'delete topics and their records; if any is missing, none is deleted',
      'delete orders',
      'delete test-1 test-2 test-3 --yes',
    ),
  ).action(async (names: readonly string[], _, command: Command) =>
    (await import('./topic-changes.ts')).deleteTopics(names, command.optsWithGlobals()),
  )
  withGuardFlags(
    add(
      'alter <name>',
      "change a topic's settings or add partitions",
      'alter orders --config max.message.bytes=65536',
      'alter orders --config retention.ms=1h --dry-run',
      'alter orders --unset retention.ms',
      'alter orders --partitions 12',
    )
      .option('--config <key=value>', 'topic setting to change; repeatable', keyValue)
      .option('--unset <key>', 'topic setting to reset to its default; repeatable', collect)
      .option('--partitions <n>', 'new partition count; can only increase', integer(1)),
    'show what the settings would delete',
  ).action((name: string, _, command: Command) => alter(name, command.optsWithGlobals()))
  withGuardFlags(
    add(
      'trim <name>',
      "delete a topic's records before an offset or time",
      'trim orders --before @-7d',
      'trim orders --before @2026-01-31T00:00:00Z',
      'trim orders --before 1200 --partition 0 --dry-run',
    )
      .requiredOption(
        '--before <where>',
        'end, an offset N, -N (keep the last N per partition), or @TIME',
        parseStartOffset,
      )
      .option('--partition <n>', 'this partition only (default: all)', integer(0)),
  ).action((name: string, _, command: Command) => trim(name, command.optsWithGlobals()))
}

function list(o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const topics = await client.admin().listTopics()
    if (o.format === 'json') return writeJson({ topics })
    const rows = topics.map(t => [t.topic, t.partitions, t.records, formatBytes(t.bytes)])
    const header = ['NAME', 'PARTITIONS', 'RECORDS', 'SIZE']
    if (!topics.some(t => t.table)) return writeText(formatTable(header, rows))
    const typed = rows.map((row, i) => [...row, topics[i]?.table ? 'table' : 'topic'])
    return writeText(formatTable([...header, 'TYPE'], typed))
  })
}

/** With `isTable`, the topic must be a table. @throws UNKNOWN_TOPIC, NOT_A_TABLE */
export function describeTopic(
  name: string,
  o: GlobalOptions,
  { isTable = false } = {},
): Promise<void> {
  return withBroker(o.url, async client => {
    const topic = await client.admin().describeTopic(name)
    if (isTable) requireTable(topic)
    const tables = topic.table ? await client.admin().listTables() : []
    const size = tables.find(({ table }) => table === name)
    if (o.format === 'json')
      return writeJson({ ...topic, ...(size && { rows: size.rows, rowBytes: size.bytes }) })
    const { [sqlColumnsKey]: columns, ...others } = topic.config
    const config = Object.entries(others).map(([key, value]) => `${key}=${value}`)
    const fields = formatFields({
      NAME: topic.topic,
      ID: topic.topicId,
      ...(size && { TABLE: `${pluralize(size.rows, 'row')}, ${formatBytes(size.bytes)}` }),
      ...(columns !== undefined && { COLUMNS: columns.replace(/\s+/g, ' ') }),
      PARTITIONS: topic.partitions.length,
      CREATED: new Date(topic.createdAt).toISOString(),
      RETENTION: describeRetention(topic),
      CONFIG: config.join(' ') || null,
      ...(topic.owner === undefined ? {} : { OWNER: topic.owner }),
    })
    const rows = topic.partitions.map(
      ({ partition, startOffset, endOffset, bytes, skipped = 0 }) => {
        return [
          partition,
          startOffset,
          endOffset,
          endOffset - startOffset - skipped,
          formatBytes(bytes),
        ]
      },
    )
    const header = ['PARTITION', 'START', 'END', 'RECORDS', 'SIZE']
    return writeText(`${fields}\n${formatSettings(topic)}${formatTable(header, rows)}`)
  })
}

/** @throws NOT_A_TABLE */
export function requireTable({ topic, table }: TopicDescription): void {
  if (table === true) return
  const hint = 'use `logloom topic` for other topics'
  throw new LogloomError('NOT_A_TABLE', `topic ${topic} is not a table`, { table: topic }, { hint })
}

function formatSettings({ settings }: TopicDescription): string {
  if (settings === undefined) return ''
  const rows = settings
    .filter(({ name }) => name !== sqlColumnsKey)
    .map(({ name, value, source, note = '' }) => [name, value, source, note])
  const hasNotes = settings.some(({ note }) => note !== undefined)
  return `${formatTable(['SETTING', 'VALUE', 'SOURCE', hasNotes ? 'NOTE' : ''], rows)}\n`
}

function describeRetention({ config, settings }: TopicDescription): string {
  if (config['cleanup.policy'] === 'compact') return 'no time limit (compacted)'
  const inherited = settings?.find(({ name }) => name === 'retention.ms')?.value
  const ms = config['retention.ms'] ?? inherited
  // A caller without the describeConfigs permission gets no settings.
  if (ms === undefined) return "the broker's logRetentionMs (7d by default)"
  const limit = ms === '-1' ? 'no time limit' : `${ms} ms`
  if ('retention.ms' in config) return limit
  return `${ms === '-1' ? limit : formatDuration(Number(ms))} (the broker's logRetentionMs)`
}

function alter(name: string, o: AlterOptions): Promise<void> {
  const { partitions, config, unset } = o
  if (partitions === undefined && config === undefined && unset === undefined)
    throw new UsageError('topic alter: specify --config, --unset or --partitions')
  // Two requests could leave half of the change.
  if (partitions !== undefined && unset !== undefined)
    throw new UsageError(
      'topic alter: --unset cannot be used with --partitions',
      'run two commands',
    )
  return withBroker(o.url, async (client, connection) => {
    const preview = async (): Promise<Preview> => {
      const change = { config: config ?? {}, unset: unset ?? [] }
      const settings = await previewSettings(connection, name, change)
      if (partitions === undefined) return settings
      const added = `It sets the number of partitions to ${partitions}, which can never be lowered.`
      return { ...settings, effects: [...settings.effects, added] }
    }
    if (!(await guard(connection, o, { question: `Alter ${name}?`, preview }))) return
    const admin = client.admin()
    const grown =
      partitions === undefined
        ? undefined
        : await admin.createPartitions(name, partitions, config && { config })
    const altered = grown ?? (await admin.alterTopic(name, config ?? {}, unset && { unset }))
    for (const warning of altered.warnings ?? []) warn(warning, o.format)
    if (o.format === 'json') return writeJson(altered)
    const count = grown === undefined ? '' : ` partitions=${grown.partitions}`
    return writeText(`altered ${altered.topic}${count}${settingsOf(altered.config)}\n`)
  })
}

function settingsOf(config: Readonly<Record<string, string>>): string {
  return Object.entries(config)
    .map(([key, value]) => ` ${key}=${value}`)
    .join('')
}

function trim(name: string, o: TrimOptions): Promise<void> {
  return withBroker(o.url, async (client, connection) => {
    const admin = client.admin()
    const { before, partition: only, dryRun = false } = o
    const description = await admin.describeTopic(name)
    const { partitions } = description
    if (typeof before === 'number' && only === undefined && partitions.length > 1)
      throw new UsageError(
        `${name} has ${partitions.length} partitions: an offset requires --partition; a time, -N and end do not`,
      )
    const offsets = await admin.listOffsets(name, before, withoutUndefined({ partition: only }))
    const resultOf = ({ partition, skipped = 0 }: Target, startOffset: number): Trimmed => {
      const deleted = startOffset - (partitions[partition]?.startOffset ?? 0) - skipped
      return { partition, startOffset, deleted }
    }
    const plan = (): readonly Trimmed[] =>
      offsets.map(each => {
        const { partition, offset } = each
        const { startOffset = 0, endOffset = offset } = partitions[partition] ?? {}
        // Any other position comes from the broker, and may be newer than the description.
        if (typeof before === 'number' && offset > endOffset)
          throw new LogloomError(
            'OFFSET_OUT_OF_RANGE',
            `${name}-${partition} ends at ${endOffset}: offset ${offset} is out of range`,
            { start: startOffset, end: endOffset },
            { hint: 'use an offset up to the end, or --before end' },
          )
        return resultOf(each, Math.max(startOffset, offset))
      })
    await confirmOnTerminal(connection, o, {
      question: `Trim ${name}?`,
      preview: () => previewTrim(connection, description, plan()),
      details: () => formatTrimmed(plan(), true),
    })
    const trimmed = dryRun ? [...plan()] : []
    for (const each of dryRun ? [] : offsets) {
      const { startOffset } = await admin.deleteRecords(name, each.partition, each.offset)
      trimmed.push(resultOf(each, startOffset))
    }
    if (o.format === 'json') return writeJson({ topic: name, dryRun, partitions: trimmed })
    return writeText(formatTrimmed(trimmed, dryRun))
  })
}

function formatTrimmed(trimmed: readonly Trimmed[], isPlan: boolean): string {
  const rows = trimmed.map(({ partition, startOffset, deleted }) => [
    partition,
    startOffset,
    deleted,
  ])
  return formatTable(['PARTITION', 'START', isPlan ? 'WOULD DELETE' : 'DELETED'], rows)
}
