// The pages of a list of streams, and how many streams they read.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { findStreamIds } from '../../../../broker/applications/streams/list.ts'
import { ManagedTopicIndex } from '../../../../broker/core/state/topics/managed-topics.ts'
import type { TopicState } from '../../../../broker/core/state/topics/topics.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { testSeed } from '../../../support/seed.ts'

const created = Array.from({ length: 30_000 }, (_, i): TopicState => {
  const name = `/u${(i * 7919) % 2003}/${i}`
  return { id: 5 * i + 1, name, partitions: [], epochs: [], config: {}, createdAt: 0 }
})
const live = created.filter(({ id }) => id % 3 > 0)
const index = new ManagedTopicIndex()
for (const topic of created.toReversed()) index.add(topic)
for (const topic of created) if (topic.id % 3 === 0) index.remove(topic)

it('equals a filter of all streams', () => {
  const queries = fc.record({
    prefix: fc.constantFrom('/', '/u1', '/u17', '/u170/', '/u9', '/u1910/1', '/x'),
    after: fc.oneof(fc.nat(160_000), fc.constantFrom(0, 2 ** 32, Number.MAX_SAFE_INTEGER)),
    limit: fc.integer({ min: 1, max: 1001 }),
    allowed: fc.constantFrom('', '7', '123'),
  })
  const property = fc.property(queries, async ({ prefix, after, limit, allowed }) => {
    const mayDescribe = (name: string): boolean => name.endsWith(allowed)
    const all = live.filter(
      ({ id, name }) => id > after && name.startsWith(prefix) && mayDescribe(name),
    )
    const found = await findStreamIds(index, nodeClock, { prefix, after, limit, mayDescribe })
    expect(found).toEqual(all.slice(0, limit).map(({ id }) => id))
  })
  return fc.assert(property, { seed: testSeed, numRuns: 200 })
})

it.each([
  ['/u170/', 15],
  ['/u1', 3 * live.length],
  ['/', 3 * live.length],
])('all pages of %s read at most %i streams', async (prefix, readMax) => {
  let read = 0
  const count = (topics: readonly TopicState[]): readonly TopicState[] => {
    read += topics.length
    return topics
  }
  const counting: Pick<ManagedTopicIndex, 'scanNames' | 'scanIds'> = {
    scanNames: (...args) => count(index.scanNames(...args)),
    scanIds: (...args) => count(index.scanIds(...args)),
  }
  for (let after: number | undefined = 0; after !== undefined; ) {
    const query = { prefix, limit: 1000, mayDescribe: () => true }
    const ids: readonly number[] = await findStreamIds(counting, nodeClock, { ...query, after })
    after = ids[query.limit - 1]
  }
  expect(read).toBeLessThanOrEqual(readMax)
})
