// A share consumer that sends one request per call, and keeps track of its epochs.

import { randomUUID } from 'node:crypto'
import type { AckTopics } from '../../../../../broker/kafka/share/acks.ts'
import type { RequestOf, ResponseOf } from '../../../../../wire/kafka/codec/api.ts'
import {
  shareAcknowledge,
  shareFetch,
  shareGroupHeartbeat,
} from '../../../../../wire/kafka/messages/share.ts'
import type { Decoded, Loose, Side, Topic } from '../../../kafka/side.ts'

export type Fetched = Decoded<ResponseOf<typeof shareFetch>>
type Heartbeat = Decoded<ResponseOf<typeof shareGroupHeartbeat>>

export const [accept, release, reject, renew] = [1, 2, 3, 4] as const

export class RawShareConsumer {
  readonly memberId: string
  readonly groupId: string
  side: Side
  memberEpoch = 0
  sessionEpoch = 0
  /** The assigned partitions that are not in the session yet. */
  private added: AckTopics = []

  constructor(side: Side, groupId: string, memberId: string = randomUUID()) {
    this.memberId = memberId
    this.side = side
    this.groupId = groupId
  }

  async heartbeat(topics?: readonly Pick<Topic, 'name'>[]): Promise<Heartbeat> {
    const { groupId, memberEpoch, memberId } = this
    const subscribedTopicNames = topics?.map(({ name }) => name) ?? null
    const request = { groupId, memberId, memberEpoch, rackId: null, subscribedTopicNames }
    const response = await this.side.request(shareGroupHeartbeat, request, 1)
    if (response.errorCode === 0) this.memberEpoch = response.memberEpoch
    if (response.assignment !== null)
      this.added = response.assignment.topics.map(({ partitions, topicId }) => {
        return { topicId, partitions: partitions.map(index => ({ index, batches: [] })) }
      })
    return response
  }

  /** By default, adds the partitions of a new assignment and does not wait. */
  fetch(fields: Loose<RequestOf<typeof shareFetch>> = {}): Promise<Fetched> {
    const limits = { maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 20, maxRecords: 500, batchSize: 500 }
    const request = { ...this.nextHead(), ...limits, topics: this.added, forgottenTopics: [] }
    this.added = []
    return this.side.request(shareFetch, { ...request, ...fields }, 2)
  }

  /** @returns the error code of the request, or else that of each partition */
  async acknowledge(
    topics: AckTopics,
    fields: Loose<RequestOf<typeof shareAcknowledge>> = {},
  ): Promise<number | readonly number[]> {
    const request = { ...this.nextHead(), topics, ...fields }
    const response = await this.side.request(shareAcknowledge, request, 2)
    return response.errorCode || partitionsOf(response).map(({ errorCode }) => errorCode)
  }

  private nextHead() {
    return { groupId: this.groupId, memberId: this.memberId, sessionEpoch: this.sessionEpoch++ }
  }
}

/** One acknowledgment batch. */
export function acks(
  { index = 0, topicId }: { readonly topicId: string; readonly index?: number },
  firstOffset: number,
  lastOffset: number,
  ...types: number[]
): AckTopics {
  return [{ topicId, partitions: [{ index, batches: [{ firstOffset, lastOffset, types }] }] }]
}

export function partitionsOf<P>(response: {
  readonly topics: readonly { readonly partitions: readonly P[] }[]
}): readonly P[] {
  return response.topics.flatMap(({ partitions }) => partitions)
}

/** Each acquired range as `partition:first-last#deliveryCount`, sorted. */
export function acquiredIn(response: Fetched): readonly string[] {
  return partitionsOf(response)
    .flatMap(({ acquiredRecords, index }) =>
      acquiredRecords.map(
        each => `${index}:${each.firstOffset}-${each.lastOffset}#${each.deliveryCount}`,
      ),
    )
    .sort()
}
