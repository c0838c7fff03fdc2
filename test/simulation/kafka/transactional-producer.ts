// A transactional Kafka producer, with or without an epoch per transaction (KIP-890). Its transactions commit, abort,
// time out, or are ended by an operator or a new instance.
//
// Each transaction also commits its serial number as a group offset. The offset reveals the outcome of a commit whose
// response was lost, and must agree with the records that readers see.

import { lastEpoch } from '../../../broker/core/state/transactions/transaction-machine.ts'
import { offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  describeTransactions,
  endTxn,
  initProducerId,
  txnOffsetCommit,
  writeTxnMarkers,
} from '../../../wire/kafka/messages/transactions.ts'
import { isLowered } from '../lowered-limits.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import {
  check,
  type ErrorName,
  groupErrors,
  KafkaClient,
  transactionErrors,
  writeErrors,
} from './kafka-client.ts'
import { BatchSequencer } from './producer.ts'
import { allPartitions, eventsTopic, type Outcome, type RecordModel } from './record-model.ts'

const transactionTimeoutMs = 1000
const noIdentity = { producerId: -1, producerEpoch: -1 }
/** A producer that is fenced at its last epoch also loses its id. */
const replacedIdErrors = (): readonly ErrorName[] =>
  isLowered('producers.epoch') ? ['invalidProducerIdMapping', 'unknownProducerId'] : []
/** A timeout or a delayed InitProducerId can fence the producer at any time. */
const fencedErrors = (): readonly ErrorName[] => [
  ...transactionErrors,
  'producerFenced',
  ...replacedIdErrors(),
]
const endings = ['commit', 'commit', 'commit', 'abort', 'timeout', 'takeover', 'operator'] as const

type Ending = (typeof endings)[number]

export class TransactionalProducer {
  private readonly cluster: ServiceCluster
  private readonly model: RecordModel
  private readonly bumpsEpochs: boolean
  private readonly client: KafkaClient
  private readonly coordinator: KafkaClient
  private readonly groupId: string
  private identity: typeof noIdentity & { readonly transactionalId: string }
  private readonly producerIds = new Set<number>()
  private sequencer: BatchSequencer
  private serial = 0
  private committedSerial = -1

  constructor(
    cluster: ServiceCluster,
    model: RecordModel,
    transactionalId: string,
    bumpsEpochs: boolean,
  ) {
    this.cluster = cluster
    this.model = model
    this.bumpsEpochs = bumpsEpochs
    this.groupId = `${transactionalId}-offsets`
    this.client = new KafkaClient(cluster)
    this.coordinator = new KafkaClient(cluster, this.groupId)
    this.identity = { transactionalId, ...noIdentity }
    this.sequencer = new BatchSequencer(cluster, model, this.identity)
  }

  /** Once the faults have stopped, it commits a transaction, and leaves another one open. */
  async run(): Promise<void> {
    const { clock, rng } = this.cluster
    await this.initialize()
    while (!this.cluster.isHealed) {
      await this.transact(rng.pick(endings))
      await clock.latency(300)
    }
    do await this.transact('commit')
    while (this.committedSerial !== this.serial)
    await this.write({ state: 'open' })
  }

  private get unknownOutcomes(): number {
    return this.client.unknownOutcomes + this.coordinator.unknownOutcomes
  }

  private async transact(ending: Ending): Promise<void> {
    const outcome: Outcome = { state: 'open' }
    const { unknownOutcomes } = this
    const hasEnded = (await this.write(outcome)) && (await this.finish(outcome, ending))
    // Without a new epoch, a delayed request could become part of the next transaction, as in Kafka.
    if (!hasEnded || (!this.bumpsEpochs && this.unknownOutcomes > unknownOutcomes))
      await this.initialize()
    const offset = await this.fetchOffset()
    if (outcome.state === 'committing' && offset === this.serial) outcome.state = 'committed'
    if (outcome.state === 'committed') this.committedSerial = this.serial
    else outcome.state = 'aborted'
    check(
      offset === this.committedSerial,
      `transaction ${this.serial} is ${outcome.state}, but the offset is ${offset}`,
    )
    this.cluster.count(`transaction ${outcome.state} (${ending})`)
  }

  /** @returns false if the producer was fenced */
  private async write(outcome: Outcome): Promise<boolean> {
    const { bumpsEpochs, client, identity } = this
    const { rng } = this.cluster
    this.serial++
    for (let batches = 1 + rng.int(3); batches > 0; batches--) {
      const partition = rng.pick(allPartitions)
      if (!bumpsEpochs) {
        const topics = [{ ...partition, partitions: [partition.index] }]
        const { error } = await client.call(
          addPartitionsToTxn,
          3,
          { ...identity, topics },
          fencedErrors(),
        )
        if (error !== undefined) return false
      }
      // Partition leaders are usually other brokers than the coordinator.
      if (rng.chance(0.3)) client.disconnect()
      const send = this.sequencer.next(partition, outcome)
      let result: number | ErrorName | undefined
      while (result === undefined)
        result = await send(client, bumpsEpochs ? 12 : 9, [
          'invalidProducerEpoch',
          ...replacedIdErrors(),
        ])
      if (typeof result !== 'number') return false
    }
    return this.writeOffset()
  }

  private async writeOffset(): Promise<boolean> {
    const target = { ...this.identity, groupId: this.groupId }
    if (!this.bumpsEpochs) {
      const { error } = await this.client.call(addOffsetsToTxn, 3, target, fencedErrors())
      if (error !== undefined) return false
    }
    const topics = [
      { name: eventsTopic, partitions: [{ index: 0, offset: this.serial, metadata: '' }] },
    ]
    const errors = [...groupErrors, 'invalidProducerEpoch', ...replacedIdErrors()] as const
    const { error } = await this.coordinator.call(
      txnOffsetCommit,
      this.bumpsEpochs ? 5 : 3,
      { ...target, topics },
      errors,
    )
    return error === undefined
  }

  /** @returns whether the producer itself has ended the transaction */
  private async finish(outcome: Outcome, ending: Ending): Promise<boolean> {
    if (ending === 'abort') return this.end(false)
    if (ending !== 'commit') {
      await this.interrupt(ending)
      check(!(await this.end(true)), `a transaction was committed after its end (${ending})`)
      return false
    }
    const { unknownOutcomes } = this
    outcome.state = 'committing'
    if (await this.end(true)) {
      outcome.state = 'committed'
      return true
    }
    if (this.unknownOutcomes === unknownOutcomes) {
      check(outcome.state === 'committing', 'the records of a rejected commit were read')
      outcome.state = 'aborted'
    }
    return false
  }

  private async interrupt(ending: Exclude<Ending, 'commit' | 'abort'>): Promise<void> {
    const { client, identity } = this
    if (ending === 'takeover') {
      await client.call(
        initProducerId,
        4,
        { ...identity, ...noIdentity, transactionTimeoutMs },
        transactionErrors,
      )
    } else if (ending === 'operator') {
      const topics = [{ name: eventsTopic, partitions: [0] }]
      const markers = [{ ...identity, committed: false, topics, coordinatorEpoch: 0 }]
      await client.call(writeTxnMarkers, 1, { markers }, [
        ...writeErrors,
        'invalidProducerEpoch',
        ...replacedIdErrors(),
        'invalidTxnState',
      ])
    } else {
      const request = { transactionalIds: [identity.transactionalId] }
      for (;;) {
        const { body } = await client.call(describeTransactions, 0, request, transactionErrors)
        if (body.transactions[0]?.state !== 'Ongoing') return
        await this.cluster.clock.sleep(transactionTimeoutMs / 2)
      }
    }
  }

  private async end(committed: boolean): Promise<boolean> {
    const { bumpsEpochs, client, identity } = this
    // With an epoch per transaction, this is the error for one that the broker has aborted.
    const errors = bumpsEpochs ? ([...fencedErrors(), 'invalidTxnState'] as const) : fencedErrors()
    const { body, error } = await client.call(
      endTxn,
      bumpsEpochs ? 5 : 3,
      { ...identity, committed },
      errors,
    )
    if (error === undefined && bumpsEpochs) this.adopt(body)
    return error === undefined
  }

  /** Gets a new epoch (KIP-360), or starts as a new instance if this one is fenced. */
  private async initialize(): Promise<void> {
    const request = { ...this.identity, transactionTimeoutMs }
    let reply = await this.client.call(initProducerId, 4, request, fencedErrors())
    if (reply.error !== undefined) {
      reply = await this.client.call(
        initProducerId,
        4,
        { ...request, ...noIdentity },
        transactionErrors,
      )
    }
    this.adopt(reply.body)
  }

  private adopt({ producerId, producerEpoch }: typeof noIdentity): void {
    const isNewId = isLowered('producers.epoch') && !this.producerIds.has(producerId)
    this.producerIds.add(producerId)
    check(
      isNewId || producerEpoch > this.identity.producerEpoch,
      `epoch ${producerEpoch} was issued again`,
    )
    check(producerEpoch <= lastEpoch.value + 1, `epoch ${producerEpoch} overflows its field`)
    this.identity = { ...this.identity, producerId, producerEpoch }
    this.sequencer = new BatchSequencer(this.cluster, this.model, this.identity)
  }

  /** No transaction is open, so the offset must be stable. */
  private async fetchOffset(): Promise<number | undefined> {
    const request = {
      groupId: this.groupId,
      topics: [{ name: eventsTopic, partitions: [0] }],
      requireStable: true,
    }
    const { body } = await this.coordinator.call(offsetFetch, 7, request, groupErrors)
    return body.topics[0]?.partitions[0]?.offset
  }
}
