// Old entries are replayed, so each flag of apply must keep its level and both of its meanings.

import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import { applyFlagLevels, applyFlagsAt } from '../../../broker/core/state/apply-flags.ts'
import { parseEntry } from '../../../broker/core/state/entry/entry.ts'
import { StateMachine } from '../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import { type FlagLog, type FlagLogs, type Replay, replay } from './flag-log.ts'

const folder = new URL('../../fixtures/apply-flags/', import.meta.url)
const flags = Object.keys(applyFlagLevels)
const states = applications.flatMap(({ state }) => state ?? [])

function replayWith(
  { positions }: FlagLog,
  forced: Readonly<Record<string, boolean>> = {},
): Replay {
  const flagsAt = (level: number) => ({ ...applyFlagsAt(level), ...forced })
  const machine = new StateMachine(new MemoryStore(), states, undefined, flagsAt)
  return replay(positions, machine, parseEntry)
}

it('has a flag for each recorded log', () => {
  expect(readdirSync(folder).sort()).toEqual(flags.map(flag => `${flag}.json`).sort())
})

describe.each(flags)('%s', flag => {
  const read = (): FlagLogs => JSON.parse(readFileSync(new URL(`${flag}.json`, folder), 'utf8'))

  it.each(['unset', 'set'] as const)('replays as recorded only while it is %s', state => {
    const log = read()[state]
    expect(replayWith(log)).toEqual(log.replay)
    expect(replayWith(log, { [flag]: state === 'unset' })).not.toEqual(log.replay)
  })
})
