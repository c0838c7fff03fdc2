// Previews of deleting topics, tables and job queues, of trimming a topic, and of changing its settings.

import { isProtected, protectionMessage } from '../../deletion-protection.ts'
import { LogloomError } from '../../errors.ts'
import { failedTopicName, type JobQueueListing, jobsConfigKey } from '../../jobs.ts'
import type { GroupListing } from '../../responses/groups.ts'
import type { TopicDescription } from '../../responses/topics.ts'
import { formatList } from '../list.ts'
import { pluralize } from '../plural.ts'
import { formatBytes } from '../units.ts'
import { ifAvailable, type Preview, type PreviewSource, query } from './preview.ts'

export interface SettingsChange {
  readonly config: Readonly<Record<string, string>>
  readonly unset: readonly string[]
}

/** A setting that deletes a smaller part of a topic needs no confirmation. */
const deletedFractionMin = 0.1

/** Whether changing this setting can delete records. */
export function mayDeleteRecords(setting: string): boolean {
  return /^(retention|cleanup)\./.test(setting) || setting === jobsConfigKey
}

/** @throws UNKNOWN_TOPIC, TOPIC_PROTECTED */
export async function previewDeletions(
  source: PreviewSource,
  names: readonly string[],
): Promise<readonly Preview[]> {
  const { topics } = await query(source, 'listTopics')
  const listed = new Map(topics.map(each => [each.topic, each]))
  const hasTable = names.some(name => listed.get(name)?.table === true)
  const hasQueue = names.some(name => listed.get(name)?.jobs === 'queue')
  const tables = hasTable ? (await query(source, 'listTables')).tables : []
  const queues = hasQueue ? (await query(source, 'describeJobs')).queues : []
  const previews: Preview[] = []
  for (const topic of names) {
    const description = await query(source, 'describeTopic', { topic })
    if (isProtected(description)) {
      throw new LogloomError(
        'TOPIC_PROTECTED',
        protectionMessage(topic),
        { topic },
        { hint: 'check the name; nothing was deleted' },
      )
    }
    const { records, bytes } = listed.get(topic) ?? sizeOf(description)
    const rows = tables.find(({ table }) => table === topic)?.rows
    const queue = queues.find(each => each.topic === topic)
    const groups = await listReaders(source, topic)
    const content = `${pluralize(records, 'record')} (${formatBytes(bytes)})`
    const partitions = pluralize(description.partitions.length, 'partition')
    const effects = [
      rows === undefined
        ? `This deletes topic ${topic}: ${content} in ${partitions}.`
        : `This deletes table ${topic}: ${pluralize(rows, 'row')}, and a changelog of ${content}.`,
      ...(queue === undefined ? [] : [describeJobs(queue)]),
      ...describeReaders('Groups that lose their offsets in it', groups),
    ]
    const fields = {
      topic,
      records,
      bytes,
      ...(rows !== undefined && { rows }),
      ...(queue && { jobs: queue.waiting + queue.scheduled + queue.running }),
      groups: groups.map(({ group }) => group),
    }
    previews.push({ fields, effects, recovery: 'event' })
  }
  return previews
}

/** `deleted` has the number of records that each trimmed partition loses. */
export async function previewTrim(
  source: PreviewSource,
  description: TopicDescription,
  deleted: readonly { readonly partition: number; readonly deleted: number }[],
): Promise<Preview> {
  const { topic, partitions } = description
  const affected = deleted.filter(each => each.deleted > 0)
  let [records, bytes] = [0, 0]
  for (const { partition, deleted: count } of affected) {
    const size = sizeOf({ partitions: partitions.slice(partition, partition + 1) })
    records += count
    bytes += Math.round((size.bytes * count) / Math.max(count, size.records))
  }
  if (records === 0) return deletesNothing(topic)
  const groups = await listReaders(source, topic)
  return {
    fields: { topic, records, bytes, groups: groups.map(({ group }) => group) },
    effects: [
      `This deletes ${records} of the ${pluralize(sizeOf(description).records, 'record')} of ${topic} ` +
        `(about ${formatBytes(bytes)}), in ${pluralize(affected.length, 'partition')}.`,
      ...describeReaders('Groups that read it', groups),
    ],
    recovery: 'event',
  }
}

/** @throws UNKNOWN_TOPIC, INVALID_CONFIG */
export async function previewSettings(
  source: PreviewSource,
  topic: string,
  { config, unset }: SettingsChange,
): Promise<Preview> {
  const keys = [...Object.keys(config), ...unset]
  const ifAltered = keys.length > 0 && { ifAltered: { config, unset } }
  const description = await query(source, 'describeTopic', { topic, ...ifAltered })
  const size = sizeOf(description)
  if (size.records === 0 || !keys.some(mayDeleteRecords)) return deletesNothing(topic)
  const { expiring } = description
  const { records, bytes } = expiring ?? size
  const total = pluralize(expiring?.totalRecords ?? size.records, 'record')
  const compacts = isCompacting(config) && !isCompacting(description.config)
  if (records === 0 && !compacts) return deletesNothing(topic)
  const groups = await listReaders(source, topic)
  const retention =
    expiring === undefined
      ? `This may delete up to ${total} of ${topic} (${formatBytes(bytes)}); the broker gives no estimate.`
      : `Retention will delete about ${records} of the ${total} of ${topic} (${formatBytes(bytes)}).`
  const compaction = `Compaction will keep only the latest record of each key, of the ${total} of ${topic}.`
  return {
    fields: { topic, records, bytes, compacts, groups: groups.map(({ group }) => group) },
    effects: [
      ...(records > 0 ? [retention] : []),
      ...(compacts ? [compaction] : []),
      ...describeReaders('Groups that read it', groups),
    ],
    recovery: 'event',
    isMinor: !compacts && records < deletedFractionMin * (expiring?.totalRecords ?? 0),
  }
}

function deletesNothing(topic: string): Preview {
  return {
    fields: { topic, records: 0, bytes: 0, groups: [] },
    effects: [`This deletes no records of ${topic} now.`],
    recovery: 'event',
    isMinor: true,
  }
}

const isCompacting = (config: SettingsChange['config']): boolean =>
  /compact/i.test(config['cleanup.policy'] ?? '')

/** Counts offsets, including those of records that compaction has removed. */
function sizeOf({ partitions }: Pick<TopicDescription, 'partitions'>) {
  let [records, bytes] = [0, 0]
  for (const { startOffset, endOffset, skipped = 0, bytes: size } of partitions) {
    records += endOffset - startOffset - skipped
    bytes += size
  }
  return { records, bytes }
}

async function listReaders(source: PreviewSource, topic: string): Promise<readonly GroupListing[]> {
  return (await ifAvailable(query(source, 'listGroups', { topic })))?.groups ?? []
}

function describeReaders(title: string, groups: readonly GroupListing[]): readonly string[] {
  const names = groups.map(
    ({ group, lag, members }) => `${group} (lag ${lag}, ${pluralize(members, 'member')})`,
  )
  return names.length === 0 ? [] : [`${title}: ${formatList(names)}.`]
}

function describeJobs({ topic, waiting, scheduled, running, failed }: JobQueueListing): string {
  const kept = failed === 0 ? '' : ` The failed ones stay in ${failedTopicName(topic)}.`
  const jobs = `${waiting} waiting, ${scheduled} scheduled and ${running} running`
  return `It is a job queue, and loses its jobs: ${jobs}.${kept}`
}
