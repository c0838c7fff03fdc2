// The healer reacts quickly to a new failure, and backs off while its reconfigurations keep failing.

import { describe, expect, it } from 'vitest'
import { Healer } from '../../../../broker/core/engine/healer.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'

/** A clock that advances only during sleeps. */
class TestClock implements Clock {
  time = 0
  now(): number {
    return this.time
  }
  wall(): number {
    return this.time
  }
  async sleep(ms: number): Promise<void> {
    this.time += ms
  }
}

/** A log whose reconfigurations always succeed. With `cleanup`, each announces its chain and then waits for that. */
function logOf(cleanup?: Promise<void>): { log: VirtualLog; lastIndex: () => number } {
  const chain = { version: 1, segments: [{ index: 0, spec: 'native' }] }
  const listeners = new Set<() => void>()
  const log = {
    onChain: (listener: () => void) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    chain,
    refresh: async () => chain,
    reconfigure: async (index: number) => {
      chain.segments.push({ index: index + 1, spec: 'native' })
      if (cleanup === undefined) return
      for (const listener of listeners) listener()
      await cleanup
    },
  }
  return {
    log: log as unknown as VirtualLog,
    lastIndex: () => (chain.segments.at(-1) as { index: number }).index,
  }
}

describe('the healer', () => {
  const setUp = (cleanup?: Promise<void>) => {
    const clock = new TestClock()
    const { log, lastIndex } = logOf(cleanup)
    const random = { next: () => 1, hex: () => 'ab' }
    const healer = new Healer({ log, clock, random, onError: () => {} })
    const heal = async (): Promise<number> => {
      const start = clock.time
      await healer.heal(lastIndex(), 'gone')
      return clock.time - start
    }
    return { clock, heal, healer, lastIndex }
  }

  it('reconfigures immediately, and backs off while its new segments keep failing', async () => {
    const { heal, lastIndex } = setUp()
    const waits = [await heal(), await heal(), await heal(), await heal()]
    expect(lastIndex()).toBe(4)
    expect(waits[0]).toBeLessThan(50)
    for (let i = 1; i < waits.length; i++) expect(waits[i]).toBeGreaterThan(waits[i - 1] as number)
  })

  it('resets the backoff once the log has been healthy for a while', async () => {
    const { clock, heal } = setUp()
    const first = await heal()
    await heal()
    await heal()
    clock.time += 5000
    expect(await heal()).toBe(first)
  })

  it('lets appends continue once there is a new segment, without waiting for the cleanup', async () => {
    const { heal, lastIndex } = setUp(new Promise(() => {}))
    await heal()
    expect(lastIndex()).toBe(1)
  })

  it('does nothing if another node has reconfigured the log', async () => {
    const { clock, heal, healer, lastIndex } = setUp()
    await heal()
    const [segment, time] = [lastIndex(), clock.time]
    await healer.heal(segment - 1, 'late news')
    expect([lastIndex(), clock.time]).toEqual([segment, time])
  })
})
