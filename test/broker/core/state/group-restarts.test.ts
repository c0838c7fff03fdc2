// Cached rebalance state must not affect results: a restarted broker computes the same assignment.

import { expect, it } from 'vitest'
import { heapUsageOf } from '../../../../broker/core/engine/space/heap-usage.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { Rng } from '../../../simulation/world.ts'
import { groupEntries } from '../../../support/broker/group-commands.ts'

const seeds = 50
const entriesPerSeed = 80

it('long-running and restarted brokers compute the same assignment', async () => {
  for (let seed = 0; seed < seeds; seed++) {
    const rng = new Rng(seed)
    const lasting = new StateMachine(new MemoryStore())
    const store = new MemoryStore()
    let restarting = new StateMachine(store)
    for (const { header, commands } of groupEntries(
      lasting,
      rng,
      entriesPerSeed,
      seed >= seeds / 2,
    )) {
      const bytes = Buffer.concat(encodeEntry(header, commands).buffers)
      for (const machine of [lasting, restarting]) machine.apply(machine.applied, parseEntry(bytes))
      const at = `seed ${seed}, entry ${header.sequence}`
      expect(restarting.digest(), at).toBe(lasting.digest())
      expect(observable(restarting), at).toEqual(observable(lasting))
      expect(heapUsageOf(restarting), at).toEqual(heapUsageOf(lasting))
      if (rng.chance(0.6)) continue
      const changes = restarting.takeChanges()
      await store.commit(changes.ops)
      changes.done()
      restarting = new StateMachine(store)
    }
  }
})

function observable({ groups }: StateMachine): unknown {
  const group = groups.registry.byName.get('g')
  return (
    group && [
      group.generation,
      group.members,
      group.claims,
      group.offsets,
      group.history,
      group.hasOnlyStarts,
    ]
  )
}
