// Maintenance jobs scan all groups and partitions, possibly a hundred thousand, so they must yield even if nothing is
// due.

import { describe, expect, it } from 'vitest'
import { Retention } from '../../../../broker/core/maintenance/retention.ts'
import {
  sweepGroupsOnce,
  sweepShareGroupsOnce,
} from '../../../../broker/core/maintenance/sweeps.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { scanLimits } from '../../../../wire/async/time-slice.ts'

const many = 10 * scanLimits.costMax

function setUp() {
  const machine = new StateMachine(new MemoryStore())
  const pauses: number[] = []
  const clock: Clock = {
    now: () => 0,
    wall: () => 0,
    sleep: async ms => {
      pauses.push(ms)
      await new Promise(resolve => setImmediate(resolve))
    },
  }
  const options = {
    machine,
    clock,
    intervalMs: 1000,
    now: () => 0,
    isLeader: () => true,
    retentionMs: 1e9,
    sparesUnread: true,
    startedAt: 0,
    propose: () => Promise.reject(new Error('there is nothing to propose')),
  }
  return { machine, clock, options, pauses }
}

describe('maintenance', () => {
  it('yields while scanning many groups', async () => {
    const { machine, options, pauses } = setUp()
    for (let i = 0; i < many; i++) machine.groups.registry.create(`g${i}`, 'sticky', 0)
    expect(await sweepGroupsOnce(options)).toBe(0)
    expect(pauses.length).toBeGreaterThanOrEqual(9)
  })

  it('yields while scanning many share groups', async () => {
    const { machine, options, pauses } = setUp()
    for (let i = 0; i < many; i++) machine.shares.registry.create(`q${i}`, 0)
    expect(await sweepShareGroupsOnce(options)).toBe(0)
    expect(pauses.length).toBeGreaterThanOrEqual(9)
  })

  it('yields while scanning many partitions, including empty ones', async () => {
    const { machine, clock, options, pauses } = setUp()
    machine.topics.create('wide', many, {}, 0, 0)
    const stopping = new AbortController()
    const retention = new Retention({
      ...options,
      settings: { logRetentionMs: 1, logRetentionBytes: 1, offsetsRetentionMs: 1 },
      growthBytes: 1,
      reporter: { succeeded: () => {}, failed: error => expect.unreachable(error.message) },
      // Stop after one check.
      now: () => {
        setTimeout(() => stopping.abort(), 0)
        return 0
      },
      clock: { ...clock, now: () => pauses.length },
      intervalMs: 1,
    })
    await retention.run(stopping.signal)
    expect(pauses.filter(ms => ms === 0).length).toBeGreaterThanOrEqual(9)
  })
})
