// Runs `logloom import`: connects to both sides, and prints the progress and the result.

import { pluralize } from '../../../wire/text/plural.ts'
import { formatBytes, formatDuration } from '../../../wire/text/units.ts'
import type { CredentialFiles } from '../../core/backends/credentials.ts'
import { checkPattern } from '../../core/state/groups/pattern.ts'
import { withConnection } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'
import { print, writeResult } from '../base/output.ts'
import { printableJson, printableLine } from '../base/printable.ts'
import { withProgress } from '../base/progress.ts'
import { whileRenewing } from '../base/renew-restores.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { forCommandLine } from './import-error.ts'
import type { Importer } from './importer.ts'
import type { SourceCluster, SourceTopic } from './kafka-source.ts'
import { Migration } from './migration.ts'
import { openSource } from './open-source.ts'
import { parseSource } from './source-address.ts'
import type { SourceGroup } from './source-groups.ts'
import { compareOffsetsRetention, listKnownOmissions, listOmissions, readSizes } from './survey.ts'

export interface ImportFlags extends GlobalOptions, Partial<CredentialFiles<'kafka'>> {
  readonly topic?: readonly string[]
  readonly pattern?: string
  readonly group?: readonly string[]
  readonly dryRun?: boolean
  readonly follow?: boolean
  readonly cutover?: boolean
  readonly drop?: boolean
  readonly timeout?: number
}

/** A member that stops without leaving its group, as Kafka Streams does, remains for 45 s by default. */
const timeoutMsDefault = 60_000
const statusIntervalMs = 2000

export async function runImport(url: string, o: ImportFlags): Promise<void> {
  const endpoint = parseSource(url)
  if (o.timeout !== undefined && o.cutover !== true)
    throw new UsageError('--timeout needs --cutover')
  if (o.pattern !== undefined) checkPattern(o.pattern)
  let cluster: SourceCluster | undefined
  try {
    const source = openSource(endpoint, o, text => warn(text, o.format))
    cluster = source
    // Without retries, so that a wrong address fails at once.
    await source.metadata([])
    await withConnection(o.url, async connection => {
      const { topic: topics, pattern, group: groups } = o
      const options = { cluster: source, connection, topics, pattern, groups }
      const reporting = { warn: (text: string) => warn(text, o.format), onWait: waitReporter(o) }
      const migration = new Migration({ ...options, ...reporting })
      const restores = (): readonly string[] => (o.dryRun ? [] : migration.importer.restores)
      await whileRenewing(connection, restores, () => run(migration, o), reporting.warn)
    })
  } catch (error) {
    throw forCommandLine(error)
  } finally {
    cluster?.close()
  }
}

async function run(migration: Migration, o: ImportFlags): Promise<void> {
  const { importer } = migration
  if (o.drop === true) return drop(importer, o)
  const plan = await migration.retry(() =>
    o.follow === true
      ? migration.follower.skippingChanged(() => makePlan(migration, o))
      : makePlan(migration, o),
  )
  if (o.dryRun === true) return reportPlan(importer, plan, o)
  for (const omission of plan.omissions) warn(`not imported: ${omission}`, o.format)
  if (o.follow === true) await follow(migration, o)
  else {
    const work =
      o.cutover === true ? migration.cutOver(o.timeout ?? timeoutMsDefault) : migration.copy()
    await withProgress('copying', o, work, () => {
      const { offsets, bytes } = importer.copied
      return {
        done: offsets,
        total: offsets + importer.lag,
        unit: 'offsets',
        extra: formatBytes(bytes),
      }
    })
  }
  const outcome = plan.isFinished ? 'already imported' : 'imported'
  const topics = [...importer.finished.values()].map(({ source, state }) => {
    const ends = source.partitions.map(each => ({
      ...each,
      stable: state.partitions[each.index]?.end ?? 0,
    }))
    return topicResult({ ...source, partitions: ends })
  })
  const groups = migration.groups.map(groupResult)
  const copiedBytes = importer.copied.bytes
  const text = [
    formatFields({ OUTCOME: outcome, COPIED: formatBytes(copiedBytes) }),
    formatTable(['TOPIC', 'PARTITIONS', 'OFFSETS'], topics.map(Object.values)),
    ...(groups.length > 0
      ? [
          formatTable(
            ['GROUP', 'PARTITIONS'],
            groups.map(each => [printableLine(each.group), each.partitions]),
          ),
        ]
      : []),
  ]
  await writeResult(o.format, { outcome, copiedBytes, topics, groups }, text.join('\n'))
}

interface Plan {
  readonly isFinished: boolean
  readonly groups: readonly SourceGroup[]
  readonly omissions: readonly string[]
}

/** Finds the errors that can be known before anything is written. */
async function makePlan(migration: Migration, o: ImportFlags): Promise<Plan> {
  const { importer } = migration
  await importer.inspect()
  let offsetsRetentionMs: number | undefined
  await importer.forEachCopy(async copy => {
    offsetsRetentionMs = await copy.target.check(copy.rowOf(false))
  })
  const copies = [...importer.copies.values()]
  const groups = await migration.readGroups(new Set(importer.copies.keys()))
  if (copies.length === 0) return { isFinished: importer.paused.size === 0, groups, omissions: [] }
  const omissions = [...listKnownOmissions(migration)]
  // Clients wait for a cutover.
  if (o.cutover !== true) {
    omissions.push(...(await listOmissions(importer.cluster, copies)))
    if (groups.length > 0 && offsetsRetentionMs !== undefined)
      omissions.push(...(await compareOffsetsRetention(importer.cluster, offsetsRetentionMs)))
  }
  return { isFinished: false, groups, omissions }
}

async function reportPlan(importer: Importer, plan: Plan, o: ImportFlags): Promise<void> {
  const copies = [...importer.copies.values()]
  const sizes = await readSizes(
    importer.cluster,
    copies.map(({ source }) => source),
    text => warn(text, o.format),
  )
  const topics = copies.map(({ source, settings, lag }) => {
    return {
      ...topicResult(source),
      bytes: sizes.get(source.name) ?? null,
      lag,
      config: settings.config,
    }
  })
  const groups = plan.groups.map(each => ({ ...groupResult(each), hasMembers: each.hasMembers }))
  const imported = [...importer.finished.keys()]
  const topicRows = topics.map(({ topic, partitions, offsets, bytes, lag, config }) => {
    const { 'cleanup.policy': policy = 'delete', 'retention.ms': ms } = config
    const isLimited =
      policy.includes('delete') && Number(ms) >= 0 && Number(ms) < Number.MAX_SAFE_INTEGER
    const retention = isLimited ? formatDuration(Number(ms)) : 'unlimited'
    return [
      topic,
      policy,
      retention,
      partitions,
      offsets,
      lag,
      bytes === null ? null : formatBytes(bytes),
    ]
  })
  const groupRows = groups.map(each => [
    printableLine(each.group),
    each.partitions,
    each.hasMembers ? 'yes' : 'no',
  ])
  const list = (title: string, lines: readonly string[]): readonly string[] =>
    lines.length === 0
      ? []
      : [`${title}\n${lines.map(line => `  ${printableLine(line)}\n`).join('')}`]
  const text = [
    formatTable(
      ['TOPIC', 'POLICY', 'RETENTION', 'PARTITIONS', 'OFFSETS', 'LAG', 'SIZE'],
      topicRows,
      3,
    ),
    ...(groups.length > 0 ? [formatTable(['GROUP', 'PARTITIONS', 'MEMBERS'], groupRows)] : []),
    ...list('ALREADY IMPORTED', imported),
    ...list('NOT IMPORTED', plan.omissions),
  ]
  const result = { outcome: 'dry run', topics, groups, imported, notImported: plan.omissions }
  await writeResult(o.format, result, text.join('\n'))
}

async function follow(migration: Migration, { format }: GlobalOptions): Promise<void> {
  const timer = setInterval(() => {
    const { copied, copiedAt, lag } = migration.importer
    const lagMs = copiedAt === undefined ? null : Date.now() - copiedAt
    const state = lagMs === null ? 'first copy' : `${(lagMs / 1000).toFixed(1)} s behind`
    const line =
      format === 'json'
        ? printableJson({ lagMs, lagOffsets: lag, copiedBytes: copied.bytes })
        : `${state}, lag ${pluralize(lag, 'offset')}, ${formatBytes(copied.bytes)} copied`
    print(`${line}\n`)
  }, statusIntervalMs)
  await migration.follow().finally(() => clearInterval(timer))
}

async function drop(importer: Importer, o: ImportFlags): Promise<void> {
  // Kafka may have deleted a named topic.
  const isNamed = o.topic !== undefined && o.pattern === undefined
  const names = isNamed ? (o.topic ?? []) : (await importer.select()).map(({ name }) => name)
  let dropped = 0
  // An unfinished import may include the service's own topics.
  const skipped = o.pattern === undefined ? importer.skipped : []
  for (const name of [...names, ...skipped]) if (await importer.hiddenTopic(name).drop()) dropped++
  await writeResult(
    o.format,
    { dropped },
    `dropped ${pluralize(dropped, 'topic')} of an unfinished import\n`,
  )
}

/** Prints each reason once in a row. */
function waitReporter({ format }: GlobalOptions): (reason: string) => void {
  let last = ''
  return reason => {
    if (reason !== last && format === 'table') print(`waiting: ${printableLine(reason)}\n`)
    last = reason
  }
}

function topicResult({ name, partitions }: SourceTopic) {
  const offsets = partitions.reduce(
    (sum, { start, stable }) => sum + Math.max(0, stable - start),
    0,
  )
  return { topic: name, partitions: partitions.length, offsets }
}

function groupResult({ group, offsets }: SourceGroup) {
  return { group, partitions: offsets.length }
}
