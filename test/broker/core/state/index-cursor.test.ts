// A reader with a cursor must see the same entries as one without.

import { describe, expect, it } from 'vitest'
import { IndexCursor } from '../../../../broker/core/state/index/index-cursor.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { TopicRegistry } from '../../../../broker/core/state/topics/topic-registry.ts'
import type { IndexEntry, PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import { cursorEntries } from '../../../support/broker/core/cursor-entries.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

class World {
  readonly topics = new TopicRegistry(new MemoryStore())
  readonly partition: PartitionState
  private lsn = 0

  constructor() {
    const { partitions } = this.topics.create('t', 1, {}, 0, 0)
    this.partition = partitions[0] as PartitionState
  }

  append(span: number): void {
    const lsn = this.lsn++
    const base = this.partition.next
    const sizes = { span, count: span, start: 0, length: 100 }
    const times = { timestamp: 0, maxTimestamp: 0 }
    this.topics.append(this.partition, { base, lsn, effectLsn: lsn, ...sizes, ...times })
  }

  from(offset: number): readonly IndexEntry[] {
    return [...this.topics.entriesFrom(this.partition, offset)]
  }
}

function take(entries: Iterable<IndexEntry>, count: number): readonly IndexEntry[] {
  const taken: IndexEntry[] = []
  for (const entry of entries) {
    if (taken.length === count) break
    taken.push(entry)
  }
  return taken
}

describe('a cursor', () => {
  it('matches the index when seeking in both directions, across appends, trims and compaction', () => {
    for (let seed = 1; seed <= 40; seed++) {
      const random = new FuzzRandom(seed)
      const world = new World()
      const { partition, topics } = world
      const cursor = new IndexCursor()
      let offset = 0
      for (let step = 0; step < 300; step++) {
        const dice = random.below(20)
        if (dice < 8) for (let i = random.below(12); i >= 0; i--) world.append(1 + random.below(5))
        else if (dice === 8) topics.trim(partition, random.below(partition.next), 0)
        else if (dice === 9) {
          const [entry] = world.from(random.below(partition.next + 1))
          const now =
            random.below(2) === 0 || entry === undefined ? undefined : { ...entry, length: 50 }
          if (entry !== undefined) topics.replace(partition, entry, now)
        } else {
          if (random.below(4) === 0) offset = random.below(partition.next + 1)
          const count = random.below(150)
          const seen = take(cursorEntries(cursor, topics, partition, offset), count)
          expect(seen, `seed ${seed}, step ${step}`).toEqual(world.from(offset).slice(0, count))
          const last = seen.at(-1)
          if (last !== undefined) offset = last.base + last.span
        }
      }
    }
  })
})
