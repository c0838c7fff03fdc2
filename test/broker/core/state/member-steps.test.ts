// Incremental assignment updates give a member the same view as full ones.

import { expect, it } from 'vitest'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { claimKey } from '../../../../broker/core/state/groups/claim.ts'
import type { Group } from '../../../../broker/core/state/groups/group.ts'
import { type MemberView, memberViewOf } from '../../../../broker/core/state/groups/member-view.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { Rng } from '../../../simulation/world.ts'
import { groupEntries } from '../../../support/broker/group-commands.ts'

/** A member's view: each partition's generation, and whether it is being revoked. */
type Known = Map<string, string>

const seeds = 25
const entriesPerSeed = 80

it('incremental updates add up to the full assignment', () => {
  let steps = 0
  for (let seed = 0; seed < seeds; seed++) {
    const rng = new Rng(seed)
    const machine = new StateMachine(new MemoryStore())
    const knownOf = new Map<string, { readonly group: Group; readonly known: Known }>()
    for (const { header, commands } of groupEntries(machine, rng, entriesPerSeed)) {
      const bytes = Buffer.concat(encodeEntry(header, commands).buffers)
      machine.apply(machine.applied, parseEntry(bytes))
      const group = machine.groups.registry.byName.get('g')
      for (const id of group?.members.keys() ?? []) {
        // Sometimes a member gets several entries in one update.
        if (group === undefined || rng.chance(0.3)) continue
        const before = knownOf.get(id)
        const moved = before?.group === group ? group.holdings.takeMoved(id) : undefined
        const whole = memberViewOf(group, id, machine.topics)
        if (whole === undefined) throw new Error(`${id} is a member`)
        const known: Known = moved === undefined ? new Map() : (before?.known ?? new Map())
        if (moved === undefined) group.holdings.track(id)
        else steps++
        learn(known, moved === undefined ? whole : memberViewOf(group, id, machine.topics, moved))
        knownOf.set(id, { group, known })
        const all: Known = new Map()
        learn(all, whole)
        expect(known, `seed ${seed}, entry ${header.sequence}, ${id}`).toEqual(all)
      }
    }
  }
  expect(steps).toBeGreaterThan(1000)
})

function learn(known: Known, view: MemberView | undefined): void {
  for (const { topicId, partition } of view?.gone ?? []) known.delete(claimKey(topicId, partition))
  for (const { topicId, partition, generation, until, partitions } of view?.assigned ?? [])
    known.set(claimKey(topicId, partition), `${generation}, until ${until} of ${partitions}`)
  for (const { topicId, partition, generation } of view?.revoking ?? [])
    known.set(claimKey(topicId, partition), `${generation}, revoking`)
}
