// A broker's content as plain values, to compare what one release wrote with what a later release reads.
//
// It contains only stable data. Queue locks and delays expire, so acquired and available records are treated alike.

import { type Client } from '../../../client/index.ts'
import { tableConfigKey } from '../../../wire/tables.ts'
import { connected, type Dump, dump } from '../../support/broker/core/snapshot/dump.ts'
import { connectToAnyRelease } from './connect-any-release.ts'

export interface Contents {
  /** Batches by SHA-256, gaps, configuration, epochs and group offsets. */
  readonly dumped: Dump
  /** For each topic, `PARTITION/OFFSET` and what a reader gets there. */
  readonly records: Readonly<Record<string, readonly string[]>>
  readonly queues: Readonly<Record<string, unknown>>
  readonly assignors: Readonly<Record<string, string | undefined>>
  readonly keys: readonly unknown[]
  readonly rules: readonly unknown[]
  readonly quotas: readonly unknown[]
  /** The rows of each table; absent if there are no tables. */
  readonly tables?: Readonly<Record<string, readonly string[]>>
}

export async function contentsOf(url: string): Promise<Contents> {
  const { topics, groups } = await connected(url, connection => dump(connection))
  const client = await connectToAnyRelease(url)
  const admin = client.admin()
  try {
    const records: Record<string, readonly string[]> = {}
    for (const topic of Object.keys(topics)) records[topic] = await recordsOf(client, topic)
    const tables: Record<string, readonly string[]> = {}
    for (const [topic, { config }] of Object.entries(topics))
      if (tableConfigKey in (config as object)) tables[topic] = await rowsOf(client, topic)
    const assignors: Record<string, string | undefined> = {}
    const queues: Record<string, unknown> = {}
    // Earlier releases reported `sticky` for a group that never had a member.
    for (const { group, type, assignor } of await admin.listGroups())
      if (type === 'consumer') assignors[group] = assignor === '' ? 'sticky' : assignor
      else queues[group] = await queueOf(client, group)
    const consumers = Object.entries(groups).filter(([group]) => group in assignors)
    return {
      dumped: { topics, groups: Object.fromEntries(consumers) },
      records,
      assignors,
      queues,
      keys: await admin.listTokens(),
      rules: (await admin.listAcls()).map(rule => JSON.stringify(rule)).sort(),
      quotas: await admin.listQuotas(),
      ...(Object.keys(tables).length > 0 && { tables }),
    }
  } finally {
    await client.close()
  }
}

async function recordsOf(client: Client, topic: string): Promise<readonly string[]> {
  const found: string[] = []
  const from = { from: 'beginning', until: 'end', as: 'text', onGap: () => {} } as const
  for await (const record of client.read(topic, from)) {
    const { partition, offset, timestamp, key, value } = record
    const headers = record.headers.map(([name, held]) => [name, new TextDecoder().decode(held)])
    const printed = JSON.stringify([timestamp, text(key), text(value), headers])
    found.push(`${partition}/${offset} ${printed}`)
  }
  return found.sort()
}

async function rowsOf(client: Client, table: string): Promise<readonly string[]> {
  const found: string[] = []
  for await (const { key, value, ...rest } of client.table(table).list())
    found.push(JSON.stringify([text(key), text(value), rest]))
  return found
}

/** Long values are reduced to a prefix and a length; the batch hash covers all bytes. */
function text(value: unknown): unknown {
  if (!(value instanceof Uint8Array) && typeof value !== 'string') return value
  const all = value.toString()
  return all.length > 100 ? `${all.slice(0, 50)}… (${all.length})` : all
}

async function queueOf(client: Client, group: string): Promise<unknown> {
  const described = await client.admin().describeShareGroup(group)
  const partitions = described.partitions.map(
    ({ topic, partition, startOffset, nextOffset, endOffset, held, waiting, ...counts }) => {
      const { lag, delivered, acknowledged, archived } = counts
      const unfinished = held + waiting
      const offsets = { startOffset, nextOffset, endOffset, lag, unfinished }
      return { topic, partition, ...offsets, delivered, acknowledged, archived }
    },
  )
  const { deliveryCountLimit, keepsDead } = described
  return { deliveryCountLimit, keepsDead, partitions }
}
