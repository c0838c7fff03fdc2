// Clients of a broker whose disk is full at times. A writer pipelines batches of very different sizes, so that an entry
// may fit after an earlier one was refused. An administrator deletes records, groups and producers.
//
// Checks invariant 9: a refused write never takes effect, and an acked one does exactly once.

import type { Broker } from '../../broker/broker.ts'
import type { Command, Decision } from '../../broker/core/state/commands.ts'
import { encodeBatch, readBatchHeader } from '../../wire/index.ts'
import { readAll } from './group-clients.ts'
import { InvariantError } from './log-model.ts'
import { RetryingClient } from './retrying-client.ts'
import type { Process, Rng } from './world.ts'

/** `refused` had no effect, and `died` has an unknown outcome. */
export type Attempt = Decision | 'refused' | 'died'

export class FullDiskClients {
  private readonly rng: Rng
  private readonly driver: Process
  private readonly attempt: (command: Command) => Promise<Attempt>
  private readonly admin: RetryingClient
  private readonly outcomes = new Map<number, Attempt>()
  private topicId = -1
  private expiredProducer = -1
  private isStopping = false

  constructor(rng: Rng, driver: Process, attempt: (command: Command) => Promise<Attempt>) {
    this.rng = rng
    this.driver = driver
    this.attempt = attempt
    this.admin = new RetryingClient(command => attempt(command).then(toDecision), driver)
  }

  async run(): Promise<void> {
    await Promise.all([this.write(), this.administer()])
  }

  stop(): void {
    this.isStopping = true
  }

  async readBack(broker: Broker): Promise<void> {
    const offsets = new Map<number, number>()
    for (const { value, offset } of await readAll(broker, this.topicId, 0)) {
      if (offsets.has(Number(value)))
        throw new InvariantError(`write ${Number(value)} is duplicated`)
      offsets.set(Number(value), offset)
    }
    for (const [serial, outcome] of this.outcomes) {
      if (outcome === 'died') continue
      const expected =
        outcome !== 'refused' && outcome.ok ? outcome.offsets?.[0]?.offset : undefined
      if (offsets.get(serial) !== expected) {
        throw new InvariantError(`write ${serial} is at ${offsets.get(serial)}, not at ${expected}`)
      }
    }
    const partition = broker.topicByName('scratch')?.partitions[0]
    if (partition?.start !== 1) throw new InvariantError('a deleted record is readable')
    if (broker.group('scratch') !== undefined) throw new InvariantError('a deleted group exists')
    if (broker.producer(this.expiredProducer))
      throw new InvariantError('an expired producer exists')
  }

  private async write(): Promise<void> {
    const { rng, driver } = this
    this.topicId = await this.admin.createTopic('sizes', 1)
    for (let next = 0; !this.isStopping; await driver.latency(20)) {
      const writes = Array.from({ length: 1 + rng.int(5) }, async () => {
        const serial = next++
        await driver.latency(4)
        const value = String(serial).padEnd(rng.pick([0, 0, 4000]))
        const outcome = await this.attempt(produce(this.topicId, value))
        if (toDecision(outcome)?.ok === false)
          throw new InvariantError(`write ${serial} was rejected`)
        this.outcomes.set(serial, outcome)
      })
      await Promise.all(writes)
    }
  }

  private async administer(): Promise<void> {
    const { admin } = this
    const topicId = await admin.createTopic('scratch', 1)
    const id = await admin.newProducer()
    const group = 'scratch'
    const commands: readonly Command[] = [
      produce(topicId, 'deleted'),
      { type: 'resetOffsets', group, offsets: [[topicId, 0, 1]] },
      { type: 'deleteRecords', topicId, partition: 0, before: 1 },
      { type: 'deleteGroup', group, producer: { id, epoch: 0, sequence: 0 } },
      { type: 'expireProducers', ids: [id], idleMs: 0 },
    ]
    for (const command of commands) {
      await this.driver.latency(200)
      await admin.accepted(command)
    }
    this.expiredProducer = id
  }
}

/** Undefined if the command must be retried. */
export function toDecision(attempt: Attempt): Decision | undefined {
  return typeof attempt === 'string' ? undefined : attempt
}

export function produce(topicId: number, value: string): Command {
  const batch = encodeBatch([{ value }], { now: 0 })
  return { type: 'produce', topicId, partition: 0, batch, header: readBatchHeader(batch) }
}
