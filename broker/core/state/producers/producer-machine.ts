// Applies producer id commands, and deduplicates requests that carry a producer id (architecture.md 5.3).
// Deterministic; uses log time.

import type { ServiceResponse } from '../../../../wire/responses/responses.ts'
import type { Decision, ParsedCommand } from '../commands.ts'
import { type ApplyContext, accepted, rejectedUnstored } from '../decisions.ts'
import type { StateHash } from '../state-hash.ts'
import {
  holdersOf,
  type Producer,
  type Producers,
  producersPerSubjectMax,
  transactionalIdsMax,
  transactionalIdsPerOwnerMax,
} from './producers.ts'
import { fencedAfterRecovery } from './recovery.ts'
import { minterOwnerIn } from './subject-owner.ts'

type Of<T extends ParsedCommand['type']> = ParsedCommand & { readonly type: T }

export class ProducerMachine {
  private readonly producers: Producers
  private readonly hash: StateHash
  private readonly laneTopics: ReadonlyMap<number, number>

  /** `laneTopics` is that of the topic registry. */
  constructor(producers: Producers, hash: StateHash, laneTopics: ReadonlyMap<number, number>) {
    this.laneTopics = laneTopics
    this.producers = producers
    this.hash = hash
  }

  /** Runs `perform` at most once per producer sequence number. Requests without a producer id always run. */
  once(command: ParsedCommand, time: number, perform: () => Decision): Decision {
    if (command.type === 'produce') {
      const { producerId, producerEpoch, baseSequence, count, kafka } = command.header
      if (producerId === 0) return perform()
      const identity = { id: producerId, epoch: producerEpoch, sequence: baseSequence }
      const topicId = this.laneTopics.size === 0 ? undefined : this.laneTopics.get(command.topicId)
      const lane = topicId === undefined ? command : { topicId, partition: command.partition }
      if (kafka !== undefined) return this.producers.runKafka(identity, lane, count, time, perform)
      return this.producers.run(identity, lane, count, time, perform)
    }
    if ('producer' in command && command.producer !== undefined)
      return this.producers.run(command.producer, 'command', 1, time, perform)
    return perform()
  }

  apply(command: Of<'initProducer' | 'expireProducers'>, context: ApplyContext): Decision {
    if (command.type === 'initProducer') return this.init(command, context)
    const idle = command.ids.flatMap(id => this.producers.get(id) ?? [])
    this.producers.expire(
      idle.filter(producer => this.producers.isIdle(producer, context.time, command.idleMs)),
    )
    return accepted(context)
  }

  private init(command: Of<'initProducer'>, context: ApplyContext): Decision {
    const { producerId, producerEpoch = 0, transactionalId, owner } = command
    if (owner !== undefined) this.hash.string(owner)
    const named = transactionalId === undefined ? undefined : this.producers.named(transactionalId)
    if (named !== undefined) return this.nextEpoch(named, context)
    const names = this.producers.namedCount
    if (transactionalId !== undefined && names >= transactionalIdsMax)
      return rejectedUnstored(
        'LIMIT_EXCEEDED',
        `the cluster has reached the limit of ${names} transactional ids`,
        { limit: transactionalIdsMax, actual: names + 1 },
      )
    for (const holder of transactionalId === undefined ? [] : holdersOf(owner)) {
      const owned = this.producers.namedCountOf(holder)
      const [kind, limit, name] =
        minterOwnerIn(holder) === undefined
          ? ['principal', transactionalIdsPerOwnerMax, 'transactionalIdsPerOwnerMax']
          : ['subject', producersPerSubjectMax, 'producersPerSubjectMax']
      if (owned >= limit)
        return rejectedUnstored(
          'LIMIT_EXCEEDED',
          `this ${kind} already has ${owned} transactional ids (${name})`,
          { limit, actual: owned + 1 },
        )
    }
    if (producerId === undefined) {
      const { id } = this.producers.allocate(context.time, transactionalId, owner)
      this.hash.number(id)
      return accepted(context, {
        producerId: id,
        producerEpoch: 0,
      } satisfies ServiceResponse<'initProducer'>)
    }
    const known = this.producers.get(producerId)
    if (!this.producers.mayBeIssued(producerId) || producerId < 1)
      return rejectedUnstored('UNKNOWN_PRODUCER', `producer ${producerId} was never issued`, {
        producerId,
      })
    if (known !== undefined && producerEpoch < known.epoch)
      return rejectedUnstored(
        'PRODUCER_FENCED',
        `producer ${producerId} is at epoch ${known.epoch}, but the request has epoch ${producerEpoch}`,
        { producerEpoch: known.epoch },
      )
    const replaced = this.producers.checkReplaced(producerId)
    if (replaced !== undefined) return replaced
    if (known !== undefined && this.producers.isFromLostJump(known, producerEpoch))
      return fencedAfterRecovery(producerId)
    if (known?.recovery !== undefined) return this.nextEpoch(known, context)
    const epoch = producerEpoch + 1
    this.producers.bump(producerId, epoch, context.time, owner)
    return accepted(context, {
      producerId,
      producerEpoch: epoch,
    } satisfies ServiceResponse<'initProducer'>)
  }

  /** Fences the earlier clients of a transactional id. */
  private nextEpoch(named: Producer, context: ApplyContext): Decision {
    const { epoch, id } =
      named.recovery === undefined
        ? this.producers.bump(named.id, named.epoch + 1, context.time)
        : this.producers.skipLostEpochs(named, context.time)
    this.hash.number(epoch)
    return accepted(context, {
      producerId: id,
      producerEpoch: epoch,
    } satisfies ServiceResponse<'initProducer'>)
  }
}
