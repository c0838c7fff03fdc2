// Areas: client/commit

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { collect, countRequests, numbers, range } from '../../support/client/table/setup.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()

const recordsIn = (one: Client, topic: string) =>
  collect(one.read(topic, { from: 'beginning', until: 'end' }))

describe('concurrent atomic writes', () => {
  it('share one request, whether they are transactions, puts or job adds', async () => {
    const one = await client()
    const [table, jobs] = [await numbers(one), one.jobs('j')]
    const writeAll = (round: number): Promise<unknown> =>
      Promise.all(
        [
          (i: number) => table.put(`k${i}`, i),
          (i: number) => one.transaction(tx => tx.send('a', { value: String(i) })),
        ].flatMap(write => range(40).map<Promise<unknown>>(write)),
      ).then(() => Promise.all(range(40).map(i => jobs.add(i, { id: `${round}/${i}` }))))
    await writeAll(0)
    const requests = countRequests()
    await writeAll(1)
    expect(requests()).toEqual({ commit: 1, publish: 1, commitJobs: 1 })
  })

  it('take effect in order, with their own acks, and fail only for their own faults', async () => {
    const one = await client()
    const admin = one.admin()
    // The broker rejects a large record, and a keyless one for a compacted topic.
    const record = fc.record({
      topic: fc.constantFrom('plain', 'compacted'),
      key: fc.constantFrom(null, 'a', 'b', 'c', 'd', 'e', 'f', 'g'),
      bytes: fc.oneof(
        { arbitrary: fc.constantFrom(1, 300), weight: 20 },
        { arbitrary: fc.constant(3000), weight: 1 },
      ),
    })
    const writes = fc.array(fc.array(record, { minLength: 1, maxLength: 3 }), {
      minLength: 2,
      maxLength: 40,
      size: 'max',
    })
    let run = 0
    const property = fc.asyncProperty(writes, fc.boolean(), async (all, isChanged) => {
      const nameOf = (topic: string): string => `${topic}${run}`
      run++
      const limit = { 'max.message.bytes': '2000' }
      await admin.createTopic(nameOf('plain'), { partitions: 2, config: isChanged ? {} : limit })
      await admin.createTopic(nameOf('compacted'), {
        config: { ...limit, 'cleanup.policy': 'compact' },
      })
      if (isChanged) {
        // The writer has cached the old limit and partition count.
        await one.transaction(tx => tx.send(nameOf('plain'), { value: 'first' }))
        const other = (await client()).admin()
        await other.alterTopic(nameOf('plain'), limit)
        await other.createPartitions(nameOf('plain'), 5)
      }
      const valueOf = (write: number, i: number, bytes: number): string =>
        `${write}/${i}/`.padEnd(bytes, '.')
      const results = await Promise.allSettled(
        all.map((records, write) =>
          one.transaction(tx =>
            records.forEach(({ topic, key, bytes }, i) =>
              tx.send(nameOf(topic), { key, value: valueOf(write, i, bytes) }),
            ),
          ),
        ),
      )
      const isValid = all.map(records =>
        records.every(
          ({ topic, key, bytes }) => bytes < 2000 && (topic === 'plain' || key !== null),
        ),
      )
      expect(results.map(({ status }) => status === 'fulfilled')).toEqual(isValid)
      const stored = [
        ...(await recordsIn(one, nameOf('plain'))),
        ...(await recordsIn(one, nameOf('compacted'))),
      ]
        .filter(({ value }) => value !== 'first')
        .map(({ topic, partition, offset, value }) => ({ topic, partition, offset, value }))
      const acked = results.flatMap((result, write) =>
        (result.status === 'fulfilled' ? result.value : []).map(
          ({ topic, partition, offset }, i) => {
            return {
              topic,
              partition,
              offset,
              value: valueOf(write, i, all[write]?.[i]?.bytes ?? 0),
            }
          },
        ),
      )
      const byPartition = (records: typeof stored) =>
        Map.groupBy(records, ({ topic, partition }) => `${topic}-${partition}`)
      expect(byPartition(stored)).toEqual(byPartition(acked))
    })
    await fc.assert(property, { numRuns: 25 })
  })

  it('keep the bytes that they had at the call', async () => {
    const one = await client()
    const value = Uint8Array.of(97)
    const sent = one.producer().sendBatch([{ topic: 't', value }], { atomic: true })
    value[0] = 98
    await sent
    expect(await recordsIn(one, 't')).toMatchObject([{ value: 'a' }])
  })

  it('do not fail because the partitioner throws for another one', async () => {
    const one = await client()
    await one.admin().createTopic('t', { partitions: 2 })
    const producer = one.producer({ partitioner: (_topic, key) => (key?.length === 1 ? 1 : 7) })
    const keys = range(5000).map(i => (i % 1000 === 0 ? 'k' : 'bad'))
    const results = await Promise.allSettled(
      keys.map(key => producer.sendBatch([{ topic: 't', key, value: 'v' }], { atomic: true })),
    )
    expect(results.map(({ status }) => status === 'fulfilled')).toEqual(
      keys.map(key => key === 'k'),
    )
  })
})
