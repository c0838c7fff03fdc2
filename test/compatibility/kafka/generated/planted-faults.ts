// Faults that are planted in Logloom's responses, to show that the sequences find and shrink them.

import type { ResponseOf } from '../../../../wire/kafka/codec/api.ts'
import { describeConfigs } from '../../../../wire/kafka/messages/configs.ts'
import { consumerGroupHeartbeat } from '../../../../wire/kafka/messages/consumer-groups.ts'
import { heartbeat } from '../../../../wire/kafka/messages/groups.ts'
import { offsetFetch } from '../../../../wire/kafka/messages/offsets.ts'
import { fetch, produce } from '../../../../wire/kafka/messages/records.ts'
import { endTxn } from '../../../../wire/kafka/messages/transactions.ts'
import type { Decoded } from '../../../support/kafka/side.ts'
import type { ResponseHook } from './connections.ts'

export interface PlantedFault {
  readonly onResponse: ResponseHook
  /** The most steps that the shrunk sequence may have. */
  readonly stepsMax: number
}

function plant<A extends { readonly name: string }>(
  api: A,
  stepsMax: number,
  change: (response: Decoded<ResponseOf<A>>) => void,
): PlantedFault {
  return { stepsMax, onResponse: (name, response) => name === api.name && change(response) }
}

function replaceCode(element: { readonly errorCode: number }, from: number, to: number): void {
  if (element.errorCode === from) Object.assign(element, { errorCode: to })
}

function partitionsOf<P>(topics: readonly { readonly partitions: readonly P[] }[]): readonly P[] {
  return topics.flatMap(({ partitions }) => partitions)
}

export const plantedFaults: Readonly<Record<string, PlantedFault>> = {
  'the last stable offset ignores open transactions': plant(fetch, 5, ({ topics }) => {
    for (const each of partitionsOf(topics))
      Object.assign(each, { lastStableOffset: each.highWatermark })
  }),
  'a sequence gap is acknowledged': plant(produce, 6, ({ topics }) => {
    for (const each of partitionsOf(topics)) replaceCode(each, 45, 0)
  }),
  'a fenced producer can end a transaction': plant(endTxn, 4, response =>
    replaceCode(response, 90, 0),
  ),
  'pending offsets look stable': plant(offsetFetch, 5, ({ groups, topics }) => {
    const all = [...topics, ...groups.flatMap(group => group.topics)]
    for (const each of partitionsOf(all)) replaceCode(each, 88, 0)
  }),
  'a heartbeat hides a rebalance': plant(heartbeat, 6, response => replaceCode(response, 27, 0)),
  'a member is not told one of its partitions': plant(
    consumerGroupHeartbeat,
    4,
    ({ assignment }) => {
      for (const topic of assignment?.topics ?? [])
        Object.assign(topic, { partitions: topic.partitions.filter(partition => partition !== 1) })
    },
  ),
  'a list setting reads back reversed': plant(describeConfigs, 3, ({ resources }) => {
    for (const each of resources.flatMap(({ configs }) => configs))
      Object.assign(each, { value: each.value?.split(',').reverse().join() ?? null })
  }),
}
