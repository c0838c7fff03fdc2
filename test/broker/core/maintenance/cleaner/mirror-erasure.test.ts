// Erasure of the history that only the mirror keeps.

import { expect, it } from 'vitest'
import {
  type ErasureOptions,
  eraseOldSegments,
} from '../../../../../broker/core/maintenance/cleaner/erasure.ts'
import type { Relocation } from '../../../../../broker/core/maintenance/cleaner/relocation.ts'

const [eraseIntervalMs, windowMs] = [1000, 100]

/** The log is trimmed to 50, and has only a new segment. Each point has a floor, and the time of that segment. */
async function erase(
  now: number,
  floors: readonly (readonly [number, number])[],
): Promise<string[]> {
  const calls: string[] = []
  const options = {
    eraseIntervalMs,
    clock: { wall: () => now },
    now: () => now,
    log: { trimPoint: 50, chain: { segments: [{ start: 50, createdAt: now }] } },
    window: {
      points: floors.map(([floor, floorCreatedAt]) => ({ floor, measures: { floorCreatedAt } })),
      windowMs: (place: string) => (place === 'mirror' ? windowMs : 0),
      cut: async (before: number) => void calls.push(`cut ${before}`),
      ensurePoint: async (before: number) => void calls.push(`point ${before}`),
    },
  }
  const { signal } = new AbortController()
  await eraseOldSegments(options as unknown as ErasureOptions, {} as Relocation, signal)
  return calls
}

it('replaces a restore point two windows before its oldest segment is due, and then cuts it', async () => {
  expect(await erase(799, [[10, 0]])).toEqual([])
  expect(await erase(800, [[10, 0]])).toEqual(['point 11'])
  expect(await erase(1000, [[10, 0]])).toEqual(['cut 50', 'point 11'])
})

it('keeps the restore points that begin in a younger segment', async () => {
  const floors = [
    [10, 0],
    [20, 0],
    [30, 500],
  ] as const
  expect(await erase(1000, floors)).toEqual(['cut 30', 'point 21'])
})
