// Helpers for the shape that Kafka's messages use: a list of topics, each with a list of partitions.

import { allSliced } from '../../wire/async/time-slice.ts'
import type { StateView } from '../core/api.ts'
import type { TopicIdPartition, TopicState } from '../core/state/topics/topics.ts'

/** Groups partitions by topic, omitting deleted topics. */
export function byTopic(
  broker: Pick<StateView, 'topicById'>,
  topicPartitions: Iterable<TopicIdPartition>,
): readonly (readonly [topic: TopicState, partitions: readonly number[]])[] {
  const found = new Map<TopicState, number[]>()
  for (const { partition, topicId } of topicPartitions) {
    const topic = broker.topicById(topicId)
    if (topic === undefined) continue
    const partitions = found.get(topic)
    if (partitions === undefined) found.set(topic, [partition])
    else partitions.push(partition)
  }
  return [...found]
}

type Topics<P> = readonly { readonly name: string; readonly partitions: readonly P[] }[]

/** Maps each partition of a request to its entry in the response. */
export function mapPartitions<P, R>(topics: Topics<P>, fn: (partition: P) => R): Topics<R> {
  return topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(fn) }))
}

/** Like {@link mapPartitions}, concurrently and in time slices. */
export function mapPartitionsAsync<P, R>(
  topics: Topics<P>,
  fn: (topic: string, partition: P) => Promise<R>,
): Promise<Topics<R>> {
  return allSliced(topics, async ({ name, partitions }) => ({
    name,
    partitions: await allSliced(partitions, each => fn(name, each)),
  }))
}

/** The `errorResponse` of an API that has an error code for each partition. */
export function partitionErrors(
  { topics }: { readonly topics: Topics<{ readonly index: number }> },
  errorCode: number,
) {
  return { topics: mapPartitions(topics, ({ index }) => ({ index, errorCode })) }
}
