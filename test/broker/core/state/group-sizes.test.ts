// Groups with many partitions: the largest valid requests can be read back from the log and from the store.

import { describe, expect, it } from 'vitest'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { offsetsPerCommitMax } from '../../../../broker/core/state/group-limits.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'

const partitions = 10_000

/** A state machine with one broker session, whose entries are encoded and parsed. */
class TestMachine {
  readonly store = new MemoryStore()
  readonly machine = new StateMachine(this.store)
  private sequence = 0

  constructor() {
    this.apply(-1, 0, { type: 'open', node: 'n', incarnation: 'i' })
    this.run({ type: 'createTopic', topic: 't', partitions, config: {}, ifNotExists: false })
  }

  run(command: Command): Decision {
    return this.apply(0, this.sequence++, command) as Decision
  }

  private apply(session: number, sequence: number, command: Command): Decision | undefined {
    const { buffers } = encodeEntry({ session, sequence, stamp: 1000 }, [command])
    const entry = parseEntry(Buffer.concat(buffers))
    return this.machine.apply(this.machine.applied, entry).applied[0]?.decisions[0]
  }
}

const join: Command = {
  type: 'joinGroup',
  group: 'g',
  memberId: 'm',
  topics: ['t'],
  assignor: 'sticky',
  sessionTimeoutMs: 1000,
  rebalanceTimeoutMs: 1000,
}

describe('a group with ten thousand partitions', () => {
  it('commits, resets and releases them in one entry that every broker can read', () => {
    const driver = new TestMachine()
    expect(driver.run(join)).toMatchObject({ ok: true })
    const numbers = Array.from({ length: offsetsPerCommitMax }, (_, partition) => partition)
    const offsets = numbers.map(partition => [1, partition, 0, 1, 'note'] as const)
    expect(driver.run({ type: 'commitOffsets', group: 'g', memberId: 'm', offsets })).toMatchObject(
      { ok: true },
    )
    expect(
      driver.run({
        type: 'publish',
        batches: [],
        expect: [],
        commit: { group: 'g', memberId: 'm', offsets },
      }),
    ).toMatchObject({ ok: true })
    const released = numbers.map(partition => [1, partition, 1] as const)
    expect(
      driver.run({ type: 'releasePartitions', group: 'g', memberId: 'm', partitions: released }),
    ).toMatchObject({ ok: true })
    expect(driver.run({ type: 'leaveGroup', group: 'g', memberId: 'm' })).toMatchObject({
      ok: true,
    })
    const rows = numbers.map(partition => [1, partition, 0] as const)
    expect(driver.run({ type: 'resetOffsets', group: 'g', offsets: rows })).toMatchObject({
      ok: true,
    })
  })

  it('survives a restart', async () => {
    const driver = new TestMachine()
    driver.run(join)
    const changes = driver.machine.takeChanges()
    await driver.store.commit(changes.ops)
    const group = new StateMachine(driver.store).groups.registry.byName.get('g')
    expect(group?.claims.size).toBe(partitions)
  })
})
