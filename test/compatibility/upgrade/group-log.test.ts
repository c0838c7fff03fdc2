// Each broker applies the log itself, so this build must get the same results as the release that wrote it.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import { parseEntry } from '../../../broker/core/state/entry/entry.ts'
import { StateMachine } from '../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import { unpackLogs } from './group-log.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const files = readdirSync(fixtures)
  .flatMap(format => ['groups', 'session'].map(name => `${fixtures}${format}/${name}.log.gz`))
  .filter(path => existsSync(path))
const states = applications.flatMap(({ state }) => state ?? [])
/** Entries between restarts. */
const restartEvery = 7

describe.each(files.map(path => [path.slice(fixtures.length), path]))('%s', (_, path) => {
  it('reproduces the state of the release after each entry, also across restarts', async () => {
    const logs = unpackLogs(readFileSync(path))
    expect(logs.length).toBeGreaterThan(0)
    for (const entries of logs) {
      const lasting = new StateMachine(new MemoryStore(), states)
      const store = new MemoryStore()
      let restarting = new StateMachine(store, states)
      for (const [lsn, { bytes, hash }] of entries.entries()) {
        lasting.apply(lsn, parseEntry(bytes))
        restarting.apply(lsn, parseEntry(bytes))
        expect([lasting.digest(), restarting.digest()]).toEqual([hash, hash])
        if (lsn % restartEvery > 0) continue
        const changes = restarting.takeChanges()
        await store.commit(changes.ops)
        changes.done()
        restarting = new StateMachine(store, states)
      }
    }
  })
})
