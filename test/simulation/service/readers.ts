// Readers of a RecordModel's topics: fetch, point-in-time reads, subscriptions and search.

import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import { check, checkEqual, checkFields } from './checks.ts'
import { nameOf, type RecordModel, recordsOf, withoutMetadata } from './record-model.ts'
import type { Item, Response, TopicPartition } from './responses.ts'
import { readErrors, repeat, ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'
import type { SimConnection } from './sim-connection.ts'

export const formats = ['batches', 'records'] as const

export function fetcher(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { rng } = cluster
  const client = new ServiceClient(cluster)
  return repeat(cluster, 80, async () => {
    const partition = rng.pick(model.partitions)
    const acked = model.of(partition).length
    const from = rng.pick([acked, rng.int(acked)])
    const options = {
      format: rng.pick(formats),
      maxBytes: rng.pick([1, 500, 50_000]),
      maxWaitMs: 50,
    }
    const { items, next, end } = await client.read('fetch', { ...partition, ...options, from })
    check(next > from || end === from, `a fetch from ${from} of ${end} made no progress`)
    model.checkRead('fetch', partition, from, next, items)
  })
}

/** Reads one key, through the index if the topic has one. */
export function keyReader(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { rng } = cluster
  const client = new ServiceClient(cluster)
  return repeat(cluster, 200, async () => {
    const partition = rng.pick(model.partitions)
    const [from, key] = [rng.int(model.of(partition).length), `key-${rng.int(5)}`]
    const options = { filter: { key }, from, maxBytes: rng.pick([1, 50_000]), maxWaitMs: 0 }
    const { items, next } = await client.read('fetch', { ...partition, ...options })
    model.defer(() => {
      const expected = model
        .of(partition)
        .slice(from, next)
        .filter(record => record.key === key)
      checkEqual(
        `${key} in ${nameOf(partition)} from ${from}`,
        recordsOf(items),
        expected.map(withoutMetadata),
      )
    })
  })
}

export function pointInTimeReader(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { rng } = cluster
  const client = new ServiceClient(cluster)
  return repeat(cluster, 100, async () => {
    const partition = rng.pick(model.partitions)
    const lastAcked = Math.max(...model.partitions.map(each => model.of(each).at(-1)?.lsn ?? 0))
    const { position: asOf } = await client.read('snapshot')
    check(asOf > lastAcked, `the position ${asOf} misses the acknowledged write at ${lastAcked}`)
    await cluster.clock.latency(rng.pick([0, 100]))
    const last = 1 + rng.int(8)
    const { items, next, end } = await client.read('fetch', { ...partition, asOf, from: { last } })
    model.checkRead('fetch with asOf', partition, Math.max(0, end - last), next, items)
    const timestamp = Math.floor(cluster.clock.wall()) - rng.int(1000)
    const { offsets } = await client.read('listOffsets', { ...partition, asOf, at: { timestamp } })
    model.defer(() => {
      const records = model.asOf(partition, asOf)
      checkEqual(`the end of ${nameOf(partition)} at ${asOf}`, end, records.length)
      const offset = records.find(record => record.timestamp >= timestamp)?.offset ?? end
      checkFields(`the offset at time ${timestamp}`, offsets, [{ offset }])
    })
  })
}

/** Reads all partitions of a topic up to a position, with each request on any broker. */
export function sweeper(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { rng } = cluster
  const client = new ServiceClient(cluster)
  return repeat(cluster, 400, async () => {
    const { topic } = rng.pick(model.partitions)
    const { position: asOf } = await client.read('snapshot')
    const { offsets } = await client.read('listOffsets', { topic, asOf, at: 'end' })
    const ranges = offsets.map(({ offset: to, partition }) => ({
      partition,
      from: rng.int(to),
      to,
    }))
    for (let left = ranges; left.length > 0; left = left.filter(({ from, to }) => from < to)) {
      const fields = { topic, asOf, partitions: left, maxBytes: rng.pick([500, 2000, 50_000]) }
      const { results } = await client.read('fetchMany', fields)
      check(results.length > 0, 'a fetchMany made no progress')
      for (const { next, page, partition } of results) {
        const range = ranges[partition] as (typeof ranges)[number]
        const source = model.partitions.find(
          each => each.topic === topic && each.partition === partition,
        ) as TopicPartition
        check(next <= range.to, `a fetchMany passed the end ${range.to} of ${nameOf(source)}`)
        model.checkRead('fetchMany', source, range.from, next, unpackFrame(page)['items'] as Item[])
        range.from = next
      }
    }
  })
}

/**
 * Follows all partitions from their beginning, on one connection at a time, until it has all records. Each connection
 * has either one set or a subscription per partition.
 */
export async function subscriber(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { clock, rng, strict } = cluster
  const client = new ServiceClient(cluster)
  const positions = new Map<TopicPartition, number>()
  const isDone = (): boolean =>
    model.isComplete &&
    model.partitions.every(each => (positions.get(each) ?? 0) >= model.of(each).length)
  const subscribeAll = async (connection: SimConnection) => {
    const subscriptions = new Map<unknown, TopicPartition>()
    const options = { format: rng.pick(formats), credit: rng.pick([300, 1 << 20]) }
    const subscribe = async (partition: TopicPartition): Promise<void> => {
      const from = positions.get(partition) ?? 0
      const response = await client.once(
        connection,
        'subscribe',
        { ...partition, ...options, from },
        readErrors,
      )
      if (response === undefined) connection.close()
      else subscriptions.set(response.sub, partition)
    }
    if (rng.chance(0.5)) await Promise.all(model.partitions.map(subscribe))
    else {
      const partitions = model.partitions.map((partition, slot) => {
        subscriptions.set(slot, partition)
        return { slot, ...partition, from: positions.get(partition) ?? 0 }
      })
      const fields = { ...options, partitions }
      if (!(await client.once(connection, 'subscribeMany', fields, readErrors))) connection.close()
    }
    return subscriptions
  }
  while (!isDone()) {
    const connection = await client.connect()
    const subscriptions = await subscribeAll(connection)
    while (connection.isOpen && !isDone()) {
      for (const delivery of connection.pushes.splice(0).flatMap(deliveriesOf)) {
        const { sub, slot = sub, items, next, bytes, error } = delivery
        const partition = subscriptions.get(slot)
        check(partition !== undefined, 'a push for an unknown subscription')
        if (error !== undefined) {
          strict.expect('a subscription', ['LOG_UNAVAILABLE'], error)
          connection.close()
          continue
        }
        if (items === undefined) {
          checkEqual('the start of a partition', delivery['offset'], positions.get(partition) ?? 0)
          continue
        }
        model.checkRead(
          'a push',
          partition,
          positions.get(partition) ?? 0,
          Number(next),
          items as Item[],
        )
        positions.set(partition, Number(next))
        connection.send({ op: 'credit', sub, bytes })
      }
      await clock.sleep(20)
    }
    connection.close()
    if (!cluster.isHealed && rng.chance(0.5)) positions.clear()
    await clock.latency(100)
  }
}

function deliveriesOf(push: Frame): readonly Frame[] {
  const { deliveries = [push], sub } = push
  return (deliveries as Frame[]).map(delivery => ({ ...delivery, sub }))
}

/** Searches in pages, each on any broker. The result must cover what was acknowledged before the first page. */
export function searcher(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { rng } = cluster
  const client = new ServiceClient(cluster)
  return repeat(cluster, 400, async () => {
    const { topic } = rng.pick(model.partitions)
    const ends = new Map(
      model.partitions
        .filter(each => each.topic === topic)
        .map(each => [each, model.of(each).length]),
    )
    const text = rng.pick(['', 'KEY-1', 'value-2'])
    const query = { topic, text, order: rng.pick(['oldest', 'newest']), limit: 5 + rng.int(30) }
    const found: Response<'searchRecords'>['records'] = []
    let cursor: Uint8Array | undefined
    do {
      const page = await client.read('searchRecords', { ...query, ...(cursor && { cursor }) })
      checkEqual('the gaps of a search', page.gaps, [])
      found.push(...page.records)
      cursor = page.cursor
    } while (cursor !== undefined)
    if (query.order === 'newest') found.reverse()
    model.defer(() => {
      for (const [partition, acked] of ends) {
        const records = recordsOf(found.filter(each => each.partition === partition.partition))
        const end = Math.max(acked, (records.at(-1)?.offset ?? -1) + 1)
        const expected = model
          .of(partition)
          .slice(0, end)
          .filter(({ key, value }) => `${key} ${value}`.includes(text.toLowerCase()))
        checkEqual(
          `the search for "${text}" in ${nameOf(partition)}`,
          records,
          expected.map(withoutMetadata),
        )
      }
    })
  })
}

/** The items of a partition from an offset to its current end. */
export async function readToEnd(
  client: ServiceClient,
  partition: TopicPartition,
  start = 0,
): Promise<readonly Item[]> {
  const { position: asOf } = await client.read('snapshot')
  const all: Item[] = []
  for (let from = start; ; ) {
    const { items, next, end } = await client.read('fetch', { ...partition, from, asOf })
    all.push(...items)
    if (next >= end) return all
    from = next
  }
}
