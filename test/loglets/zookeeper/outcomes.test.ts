// Connection loss with appends in flight: ordering, outcomes and cleanup.

import { describe, expect, it } from 'vitest'
import type { LogletError } from '../../../loglets/contract.ts'
import { entryOf, id, inWorld, params } from '../../support/loglets/zookeeper/sim-loglets.ts'

describe('a zookeeper loglet that keeps losing its connection', () => {
  it.each([1, 2, 3, 4, 5, 6, 7, 8])(
    'stores each entry once, in the order of the calls (seed %i)',
    seed =>
      inWorld(seed, async ({ world, ensemble, clock, provider, stored }) => {
        const { rng } = world
        const [mine, other] = [provider(), provider()]
        const loglet = await mine.create(id, params)
        const second = await other.open(id, params)
        const outcomes: (number | LogletError)[] = []
        const others: Promise<unknown>[] = []
        for (let n = 0; n < 400; n++) {
          const length = rng.chance(0.05) ? 100_000 + rng.int(1_000_000) : 16 + rng.int(2000)
          void loglet.append(entryOf(`a${n}`, length)).then(
            at => (outcomes[n] = at),
            error => (outcomes[n] = error as LogletError),
          )
          if (rng.chance(0.3)) others.push(second.append(entryOf(`b${n}`)).catch(() => {}))
          if (rng.chance(0.3)) await clock.sleep(rng.next() * 5)
          if (rng.chance(0.03)) ensemble.drop(0.7)
          if (rng.chance(0.01)) ensemble.expire(0.7)
          if (rng.chance(0.005)) ensemble.elect(rng.next() * 1000)
        }
        while (Object.keys(outcomes).length < 400) await clock.sleep(10)
        await Promise.all(others)

        const names = await stored(second)
        expect(new Set(names).size).toBe(names.length)
        const acked = outcomes.flatMap((at, n) => (typeof at === 'number' ? [{ at, n }] : []))
        for (const { at, n } of acked) expect(names[at]).toBe(`a${n}`)
        expect(acked.map(({ at }) => at)).toEqual(acked.map(({ at }) => at).sort((a, b) => a - b))
        // Most outcomes are determined.
        expect(acked.length).toBeGreaterThan(200)
        await loglet.close()
        await second.close()
      }),
  )
})
