// The client's side of Kafka's two group protocols: classic, with eager rebalances, and `consumer` (KIP-848).

import {
  readAssignment,
  writeAssignment,
  writeSubscription,
} from '../../../broker/core/state/groups/consumer-protocol.ts'
import { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import { heartbeat, joinGroup, leaveGroup, syncGroup } from '../../../wire/kafka/messages/groups.ts'
import { type ErrorName, groupErrors, type KafkaClient } from './kafka-client.ts'
import { eventPartitions, eventsTopic } from './record-model.ts'

export const sessionTimeoutMs = 1000

export interface GroupIdentity {
  readonly groupId: string
  readonly instanceId: string | null
}

/** `partitions` is the count that the client knows. */
export interface Subscription {
  readonly topic: string
  readonly partitions: () => number
}

const events: Subscription = { topic: eventsTopic, partitions: () => eventPartitions.length }

export interface GroupProtocol {
  readonly memberId: string
  readonly epoch: number
  readonly owned: readonly number[]
  /** Changes when the member gives up its partitions. */
  readonly assignmentId: string
  /** The final errors of an offset commit. */
  readonly commitErrors: readonly ErrorName[]
  /** Sends a heartbeat, or tries to join. */
  step(): Promise<void>
  leave(): Promise<void>
}

/** A delayed join of a static member's previous process can fence it. */
function memberErrors({ instanceId }: GroupIdentity): readonly ErrorName[] {
  return [
    ...groupErrors,
    'unknownMemberId',
    ...(instanceId === null ? [] : (['fencedInstanceId'] as const)),
  ]
}

export class ClassicProtocol implements GroupProtocol {
  memberId = ''
  epoch = -1
  owned: readonly number[] = []
  readonly commitErrors: readonly ErrorName[]
  private readonly client: KafkaClient
  private readonly identity: GroupIdentity
  private readonly subscription: Subscription
  private mustJoin = true

  constructor(client: KafkaClient, identity: GroupIdentity, subscription = events) {
    this.subscription = subscription
    this.client = client
    this.identity = identity
    this.commitErrors = [...memberErrors(identity), 'illegalGeneration', 'rebalanceInProgress']
  }

  get assignmentId(): string {
    return this.mustJoin ? '' : `${this.epoch}`
  }

  /** Call it when the topic's partition count has changed. */
  requestJoin(): void {
    this.onError('rebalanceInProgress')
  }

  async step(): Promise<void> {
    if (!this.mustJoin) {
      const reply = await this.client.send(heartbeat, 4, this.sender, this.commitErrors)
      if (reply?.error === undefined) return
      this.onError(reply.error)
    }
    await this.join()
  }

  async leave(): Promise<void> {
    const request = { ...this.identity, members: [this.sender] }
    await this.client.send(leaveGroup, 4, request, memberErrors(this.identity))
  }

  private get sender() {
    return { ...this.identity, memberId: this.memberId, generationId: this.epoch }
  }

  private async join(): Promise<void> {
    const protocols = [
      { name: 'roundrobin', metadata: writeSubscription([this.subscription.topic]) },
    ]
    const request = {
      ...this.sender,
      sessionTimeoutMs,
      rebalanceTimeoutMs: 1500,
      protocolType: 'consumer',
      protocols,
    }
    const errors = [
      ...memberErrors(this.identity),
      'memberIdRequired',
      'rebalanceInProgress',
    ] as const
    const reply = await this.client.send(joinGroup, 9, request, errors)
    if (reply === undefined) return
    const { body, error } = reply
    if (error === undefined || error === 'memberIdRequired') this.memberId = body.memberId
    if (error !== undefined) return this.onError(error)
    this.epoch = body.generationId
    await this.sync(body.skipAssignment ? [] : body.members)
  }

  /** The leader rotates the partitions in each generation, so that a stale assignment causes a conflict. */
  private async sync(members: readonly { readonly memberId: string }[]): Promise<void> {
    const { topic, partitions: count } = this.subscription
    const assignments = members.map(({ memberId }, i) => {
      const partitions = [...Array(count()).keys()].filter(
        index => (index + this.epoch) % members.length === i,
      )
      return { memberId, assignment: writeAssignment([{ topic, partitions }]) }
    })
    const reply = await this.client.send(
      syncGroup,
      4,
      { ...this.sender, assignments },
      this.commitErrors,
    )
    if (reply === undefined) return
    if (reply.error !== undefined) return this.onError(reply.error)
    this.owned = readAssignment(reply.body.assignment).flatMap(({ partitions }) => partitions)
    this.mustJoin = false
  }

  private onError(error: ErrorName): void {
    this.mustJoin = true
    this.owned = []
    if (error === 'unknownMemberId' || error === 'fencedInstanceId') this.memberId = ''
  }
}

export class ConsumerProtocol implements GroupProtocol {
  memberId: string
  epoch = 0
  readonly commitErrors: readonly ErrorName[]
  private readonly client: KafkaClient
  private readonly identity: GroupIdentity
  private readonly newId: () => string
  private readonly topic: string
  private topics: readonly { readonly topicId: string; readonly partitions: readonly number[] }[] =
    []
  /** Like Java's client, it sends all fields after an error, and otherwise only those that have changed. */
  private sends: 'all' | 'partitions' | 'nothing' = 'all'

  constructor(
    client: KafkaClient,
    identity: GroupIdentity,
    newId: () => string,
    topic = eventsTopic,
  ) {
    this.topic = topic
    this.client = client
    this.identity = identity
    this.newId = newId
    this.memberId = newId()
    this.commitErrors = [...memberErrors(identity), 'staleMemberEpoch']
  }

  get assignmentId(): string {
    return this.topics.map(({ topicId }) => topicId).join()
  }

  get owned(): readonly number[] {
    return this.topics.flatMap(({ partitions }) => partitions)
  }

  async step(): Promise<void> {
    const reply = await this.heartbeat(this.epoch)
    const before = JSON.stringify(this.topics)
    this.sends = 'all'
    if (reply === undefined) return
    const { body, error } = reply
    if (error === undefined) {
      this.epoch = body.memberEpoch
      this.topics = body.assignment?.topics ?? this.topics
      this.sends = JSON.stringify(this.topics) === before ? 'nothing' : 'partitions'
      return
    }
    this.epoch = 0
    this.topics = []
    // This error is fatal, so the application restarts.
    if (error === 'fencedInstanceId') this.memberId = this.newId()
  }

  async leave(): Promise<void> {
    await this.heartbeat(this.identity.instanceId === null ? -1 : -2)
  }

  private heartbeat(memberEpoch: number) {
    const { identity, memberId, sends } = this
    const request = {
      ...identity,
      memberId,
      memberEpoch,
      rackId: null,
      serverAssignor: null,
      // Longer than the run, so that only the session timeout removes a dead member.
      rebalanceTimeoutMs: sends === 'all' ? 300_000 : -1,
      subscribedTopicNames: sends === 'all' ? [this.topic] : null,
      topics: sends === 'nothing' ? null : this.topics,
    }
    const errors: ErrorName[] = [...memberErrors(identity), 'fencedMemberEpoch']
    if (identity.instanceId !== null) errors.push('unreleasedInstanceId')
    return this.client.send(consumerGroupHeartbeat, 1, request, errors)
  }
}
