// Which readers are woken when partitions change, and how much work that takes.

import { expect, it } from 'vitest'
import type { PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import { TouchedPartitions } from '../../../../broker/core/state/topics/touched-partitions.ts'

const partitionsOf = (topicId: number, count: number): readonly PartitionState[] =>
  Array.from({ length: count }, (_, partition) => ({ topicId, partition }) as PartitionState)

/** A map that counts the entries visited by iteration. */
class Counted<K, V> extends Map<K, V> {
  seen = 0

  override *[Symbol.iterator](): MapIterator<[K, V]> {
    for (const entry of super.entries()) {
      this.seen++
      yield entry
    }
  }
}

it('finds the readers of single partitions and of whole topics, once each', () => {
  const [a, b, c] = [partitionsOf(1, 3), partitionsOf(2, 3), partitionsOf(3, 3)]
  const waiting = new Map(
    [...a, ...b, ...c].map(each => [each, `${each.topicId}-${each.partition}`]),
  )
  const touched = new TouchedPartitions()
  expect(touched.isEmpty).toBe(true)
  touched.add(a[1] as PartitionState)
  touched.addAll(b)
  // The topic gains a partition without readers before the next `take`.
  touched.addAll([...b, ...partitionsOf(2, 4).slice(3)])
  expect(touched.isEmpty).toBe(false)
  expect(touched.take(waiting)).toEqual(['1-1', '2-0', '2-1', '2-2'])
  expect(touched.isEmpty).toBe(true)
  expect(touched.take(waiting)).toEqual([])
})

it('visits each watched partition once, however many topics are deleted together', () => {
  const topics = Array.from({ length: 100 }, (_, id) => partitionsOf(id, 2))
  const waiting = new Counted(topics.flat().map(each => [each, each.topicId] as const))
  const touched = new TouchedPartitions()
  for (const partitions of topics) touched.addAll(partitions)
  expect(touched.take(waiting)).toHaveLength(waiting.size)
  expect(waiting.seen).toBeLessThanOrEqual(waiting.size)
})
