// The applier on a temporarily unavailable log, and on a broken one.

import { describe, expect, it } from 'vitest'
import { Applier } from '../../../../broker/core/engine/applier.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { LogletLostError, LogletUnavailableError } from '../../../../loglets/contract.ts'
import { MetaStoreUnavailableError } from '../../../../loglets/metastore/metastore.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'

/** An applier over fillers. The first reads fail with `errors`. */
function applierOf(errors: readonly Error[], clock = nodeClock) {
  const machine = new StateMachine(new MemoryStore())
  const left = [...errors]
  const reads: number[] = []
  const log = {
    chain: { segments: [{ start: 0, index: 0 }] },
    peekHead: () => undefined,
    readHeads: async (from: number, to: number) => {
      const error = left.shift()
      if (error !== undefined) throw error
      reads.push(from)
      const positions = Array.from({ length: to - from }, (_, i) => from + i)
      return positions.map(at => ({ kind: 'gap', gap: 'filler', from: at, to: at + 1 }))
    },
  }
  const reported: Error[] = []
  const fatal: Error[] = []
  const applier = new Applier({
    log: log as unknown as VirtualLog,
    machine,
    clock,
    onApplied: () => {},
    onProgress: () => {},
    beforeSegment: () => undefined,
    beforeLost: async () => {},
    onLost: () => {},
    onFatal: error => fatal.push(error),
    onUnavailable: async error => void reported.push(error),
    readBytesMax: 1000,
  })
  return { applier, machine, log, reads, reported, fatal }
}

describe('the applier', () => {
  it('resumes after transient errors from log servers, a stale chain or the metastore', async () => {
    const errors = [
      new LogletUnavailableError('no quorum', 'unknown'),
      new LogletLostError('dropped', 'unknown'),
      new MetaStoreUnavailableError('the metastore is unreachable'),
    ]
    const { applier, reported, fatal } = applierOf(errors)
    applier.advance(10)
    await applier.appliedUpTo(10)
    expect(reported).toEqual(errors)
    expect(fatal).toEqual([])
  })

  it('stops when the log is broken', async () => {
    const broken = new Error('cannot be')
    const { applier, reported, fatal } = applierOf([broken])
    applier.advance(10)
    await expect(applier.appliedUpTo(10)).rejects.toThrow('cannot be')
    expect(fatal).toEqual([broken])
    expect(reported).toEqual([])
  })

  it('yields during a long read, and reads the rest again if the chain has changed', async () => {
    const yieldedAt: number[] = []
    const { applier, machine, log, reads } = applierOf([], {
      ...nodeClock,
      now: (): number => machine.applied,
      sleep: async (): Promise<void> => {
        if (yieldedAt.push(machine.applied) === 2) log.chain = { ...log.chain }
      },
    })
    applier.advance(35)
    await applier.appliedUpTo(35)
    expect(yieldedAt).toEqual([10, 20, 30])
    expect(reads).toEqual([0, 20])
  })

  it('applies nothing while paused, not even a read in flight, and catches up afterwards', async () => {
    const { applier, machine } = applierOf([])
    applier.advance(5)
    const releases = [applier.pause(), applier.pause()]
    for (const release of releases) {
      applier.advance(10)
      await flushEventLoop()
      expect(machine.applied).toBe(0)
      release()
    }
    await applier.appliedUpTo(10)
    const release = applier.pause()
    applier.advance(20)
    await flushEventLoop()
    expect(machine.applied).toBe(10)
    release()
    await applier.appliedUpTo(20)
  })
})

async function flushEventLoop(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise(resolve => setImmediate(resolve))
}
