// Writes logs in which group members join, leave, stall and are replaced while topics change, with a release's state
// hash after each entry. Later releases must match them, or brokers would diverge during a rolling upgrade.
//
// Usage, after `npm run build:all`:
//   node dist/test/compatibility/upgrade/write-group-log.js BUILT-RELEASE test/fixtures/format-N

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Command } from '../../../broker/core/state/commands.ts'
import type { StateMachine } from '../../../broker/core/state/state-machine.ts'
import { Rng } from '../../simulation/world.ts'
import { commandOf } from '../../support/broker/group-commands.ts'
import { type HashedEntry, packLogs } from './group-log.ts'
import { importFrom } from './release.ts'

interface Release {
  readonly makeMachine: () => StateMachine
  readonly entries: typeof import('../../../broker/core/state/entry/entry.ts')
  readonly batches: typeof import('../../../wire/batches/batch.ts')
}

const logs = 12
const entriesPerLog = 120

async function releaseIn(folder: string): Promise<Release> {
  const load = (...paths: readonly string[]): Promise<unknown> => importFrom(folder, ...paths)
  const states = (await load(
    'broker/core/state/state-machine.js',
    'broker/state/state-machine.js',
  )) as {
    StateMachine: typeof StateMachine
  }
  const { MemoryStore } = (await load(
    'broker/core/state/store/memory-store.js',
    'broker/state/store/memory-store.js',
    'broker/state/memory-store.js',
  )) as typeof import('../../../broker/core/state/store/memory-store.ts')
  return {
    makeMachine: () => new states.StateMachine(new MemoryStore()),
    entries: (await load(
      'broker/core/state/entry/entry.js',
      'broker/state/entry/entry.js',
      'broker/state/entry.js',
      'broker/engine/entry.js',
    )) as Release['entries'],
    batches: (await load('wire/batches/batch.js', 'wire/batches/batch.js')) as Release['batches'],
  }
}

function writeLog({ makeMachine, entries, batches }: Release, seed: number): HashedEntry[] {
  const machine = makeMachine()
  const rng = new Rng(seed)
  const written: HashedEntry[] = []
  let stamp = 1000
  const append = (session: number, sequence: number, commands: readonly Command[]): void => {
    const { buffers } = entries.encodeEntry({ session, sequence, stamp }, commands)
    const bytes = Buffer.concat(buffers)
    machine.apply(machine.applied, entries.parseEntry(bytes))
    written.push({ bytes, hash: machine.digest() })
  }
  append(-1, 0, [{ type: 'open', node: 'n', incarnation: 'i' }])
  const batch = batches.encodeBatch([{ value: 'v' }, { value: 'v' }], { now: 1 })
  const header = batches.readBatchHeader(batch)
  for (let sequence = 0; sequence < entriesPerLog; sequence++) {
    const commands = Array.from({ length: 1 + rng.int(4) }, () => commandOf(machine, rng))
    const topic = machine.topics.byId.get(1 + rng.int(machine.topics.nextTopicId))
    if (topic !== undefined && rng.chance(0.3)) {
      const partition = rng.int(topic.partitions.length)
      commands.push({ type: 'produce', topicId: topic.id, partition, batch, header })
    }
    append(0, sequence, commands)
    if (rng.chance(0.2)) stamp += rng.pick([100, 600, 1500, 6000])
  }
  return written
}

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-group-log.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const release = await releaseIn(folder)
const written = Array.from({ length: logs }, (_, seed) => writeLog(release, seed))
await writeFile(join(target, 'groups.log.gz'), packLogs(written))
