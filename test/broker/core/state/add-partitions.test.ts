// Adding partitions to a topic, with entries and state going through their real encodings.

import { describe, expect, it } from 'vitest'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { partitionEpochsMax } from '../../../../broker/core/state/topics/topics.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'

const ok = { ok: true }

/** A state machine that applies encoded entries and keeps them. */
class TestMachine {
  readonly store = new MemoryStore()
  readonly machine = new StateMachine(this.store)
  private readonly entries: Uint8Array[] = []

  constructor() {
    this.apply(-1, { type: 'open', node: 'n', incarnation: 'i' })
    this.run({ type: 'createTopic', topic: 't', partitions: 3, config: {}, ifNotExists: false })
    this.run({ type: 'initProducer' })
  }

  run(command: Command): Decision {
    return this.apply(0, command) as Decision
  }

  add(partitions: number): Decision {
    return this.run({ type: 'addPartitions', topicId: 1, partitions, config: {} })
  }

  /** Produces one record. `partitions` is the partition count that the client used. */
  produce(sequence: number, partition: number, partitions?: number): Decision {
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: sequence }
    const batch = encodeBatch([{ key: 'k', value: 'v' }], { now: 1, producer })
    return this.run({
      type: 'produce',
      topicId: 1,
      partition,
      batch,
      header: readBatchHeader(batch),
      ...(partitions === undefined ? {} : { partitions }),
    })
  }

  /** Checks that a restart and a replay both give the same state. */
  async check(): Promise<void> {
    const replayed = new StateMachine(new MemoryStore())
    for (const bytes of this.entries) replayed.apply(replayed.applied, parseEntry(bytes))
    expect(replayed.digest()).toBe(this.machine.digest())
    const changes = this.machine.takeChanges()
    await this.store.commit(changes.ops)
    changes.done()
    const restored = new StateMachine(this.store)
    expect(restored.digest()).toBe(this.machine.digest())
    for (const machine of [replayed, restored])
      expect(machine.topics.byId.get(1)?.epochs).toEqual(this.machine.topics.byId.get(1)?.epochs)
  }

  private apply(session: number, command: Command): Decision | undefined {
    const sequence = Math.max(0, this.entries.length - 1)
    const { buffers } = encodeEntry({ session, sequence, stamp: 1000 }, [command])
    const bytes = Buffer.concat(buffers)
    this.entries.push(bytes)
    return this.machine.apply(this.machine.applied, parseEntry(bytes)).applied[0]?.decisions[0]
  }
}

describe('a topic to which partitions are added', () => {
  it('accepts batches only with the current partition count, and a rejection consumes no sequence', async () => {
    const driver = new TestMachine()
    expect(driver.produce(0, 1, 3)).toMatchObject(ok)
    const lsn = driver.machine.applied
    expect(driver.add(12)).toMatchObject({ ok: true, result: { topic: 't', partitions: 12 } })
    // A retry of an accepted batch gets the original response.
    expect(driver.produce(0, 1, 3)).toMatchObject({ ok: true, duplicate: true })
    const stale = { ok: false, decided: false, code: 'STALE_PARTITIONS' }
    expect(driver.produce(1, 1, 3)).toMatchObject({ ...stale, details: { partitions: 12 } })
    expect(driver.produce(1, 1, 3)).toMatchObject(stale)
    expect(driver.produce(2, 1, 3)).toMatchObject({ code: 'OUT_OF_ORDER_SEQUENCE' })
    expect(driver.produce(1, 1, 12)).toMatchObject({ ok: true, offsets: [{ offset: 1 }] })
    expect(driver.produce(0, 11, 12)).toMatchObject(ok)
    // An explicitly chosen partition needs no count.
    expect(driver.produce(2, 1)).toMatchObject(ok)
    expect(driver.machine.topics.byId.get(1)?.epochs).toEqual([
      { partitions: 3, lsn: 1, ends: [] },
      { partitions: 12, lsn, ends: [0, 1, 0] },
    ])
    await driver.check()
  })

  it('accepts atomic publishes only if all partition counts are current', async () => {
    const driver = new TestMachine()
    const batch = encodeBatch([{ key: 'k', value: 'v' }], { now: 1 })
    const publish = (sequence: number, partitions: number): Decision =>
      driver.run({
        type: 'publish',
        producer: { id: 1, epoch: 0, sequence },
        batches: [{ topicId: 1, partition: 0, batch, header: readBatchHeader(batch) }],
        expect: [],
        maps: [[1, partitions]],
        commit: { group: 'g', offsets: [[1, 0, 0, -1, 'note']] },
      })
    expect(publish(0, 3)).toMatchObject(ok)
    driver.add(4)
    expect(publish(0, 3)).toMatchObject({ ok: true, duplicate: true })
    expect(publish(1, 3)).toMatchObject({ decided: false, code: 'STALE_PARTITIONS' })
    expect(publish(1, 4)).toMatchObject({ ok: true, offsets: [{ offset: 1 }] })
    await driver.check()
  })

  it('never shrinks, and limits how often the count changes', () => {
    const driver = new TestMachine()
    for (const partitions of [1, 3])
      expect(driver.add(partitions)).toMatchObject({
        code: 'INVALID_PARTITIONS',
        details: { limit: 3, actual: partitions },
      })
    for (let n = 1; n < partitionEpochsMax; n++) expect(driver.add(3 + n)).toMatchObject(ok)
    expect(driver.add(100)).toMatchObject({
      code: 'LIMIT_EXCEEDED',
      details: { limit: partitionEpochsMax },
    })
  })
})
