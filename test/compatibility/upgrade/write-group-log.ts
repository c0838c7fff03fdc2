// Writes logs that pin a release's rules of apply, with its state hash after each entry. Later releases must match them,
// or brokers would diverge during a rolling upgrade.
//
//   groups.log.gz    seeded: members and workers join, leave, stall and expire while topics change
//   session.log.gz   what the release's own broker appends for group-workload.ts
//
// Usage, after `npm run build:all`:
//   node dist/test/compatibility/upgrade/write-group-log.js BUILT-RELEASE test/fixtures/format-N

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Engine } from '../../../broker/core/engine.ts'
import type { Command } from '../../../broker/core/state/commands.ts'
import type { StateMachine } from '../../../broker/core/state/state-machine.ts'
import type { Lsn } from '../../../loglets/contract.ts'
import { encodeBatch, readBatchHeader } from '../../../wire/batches/batch.ts'
import { Rng } from '../../simulation/world.ts'
import { commandOf } from '../../support/broker/group-commands.ts'
import { type HashedEntry, packLogs } from './group-log.ts'
import { runGroupWorkload } from './group-workload.ts'
import { releaseIn } from './release.ts'
import { newStateMachine, stateModulesIn } from './state-modules.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-group-log.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')

const release = await stateModulesIn(folder)

const logs = 12
const entriesPerLog = 160

/** A state machine of the release, and the entries that it has applied. */
function recorder() {
  const machine = newStateMachine(release)
  const written: HashedEntry[] = []
  const apply = (bytes: Uint8Array): void => {
    machine.apply(machine.applied, release.parseEntry(bytes))
    written.push({ bytes, hash: machine.digest() })
  }
  return { machine, written, apply }
}

function seededLog(seed: number): HashedEntry[] {
  const { machine, written, apply } = recorder()
  const rng = new Rng(seed)
  let stamp = 1000
  const append = (session: number, sequence: number, commands: readonly Command[]): void =>
    apply(Buffer.concat(release.encodeEntry({ session, sequence, stamp }, commands).buffers))
  append(-1, 0, [
    { type: 'open', node: 'n', incarnation: 'i' },
    { type: 'finalizeLevel', level: release.featureLevel },
  ])
  const batch = encodeBatch([{ value: 'v' }, { value: 'v' }], { now: 1 })
  const header = readBatchHeader(batch)
  for (let sequence = 0; sequence < entriesPerLog; sequence++) {
    const commands = Array.from({ length: 1 + rng.int(4) }, () => commandOf(machine, rng))
    commands.push(queueOrExpiry(machine, rng))
    const topic = machine.topics.byId.get(1 + rng.int(machine.topics.nextTopicId))
    if (topic !== undefined && rng.chance(0.5)) {
      const partition = rng.int(topic.partitions.length)
      commands.push({ type: 'produce', topicId: topic.id, partition, batch, header })
    }
    append(0, sequence, commands)
    if (rng.chance(0.2)) stamp += rng.pick([100, 600, 1500, 6000])
  }
  return written
}

/** A command of a queue, or one by which a queue, a group or records expire. */
function queueOrExpiry({ shares, topics }: StateMachine, rng: Rng): Command {
  const member = { group: 'q', memberId: 'w' }
  const partitions = [...topics.byId.values()].flatMap(topic =>
    topic.partitions.map(({ partition }) => [topic.id, partition] as const),
  )
  const held = [...(shares.registry.byName.get('q')?.partitions.values() ?? [])].flatMap(share =>
    [...share.heldBy('w')].map(offset => [share.topicId, share.partition, offset, 1] as const),
  )
  const lease = { maxRecords: 3, maxBytes: 1 << 20, lockMs: 1000 }
  const rules = { deliveryCountLimit: 2, keepsDead: rng.chance(0.5) }
  const reset = rng.pick(['earliest', 'latest'] as const)
  return rng.pick<Command>([
    { type: 'openShareGroup', group: 'q', topics: [...topics.byId.keys()], reset, ...rules },
    { type: 'acquireRecords', ...member, partitions, ...lease },
    { type: 'acquireRecords', ...member, partitions, ...lease },
    { type: 'acknowledgeRecords', ...member, acks: held.map(run => [...run, 1 + rng.int(3), 0]) },
    { type: 'sweepShareGroups', groups: ['q'], retentionMs: 5000 },
    { type: 'sweepGroups', groups: ['g'], retentionMs: 0 },
    { type: 'retain', partitions, ms: 10_000, bytes: -1, batchesMax: 100 },
  ])
}

async function sessionLog(): Promise<HashedEntry[]> {
  const { machine, written, apply } = recorder()
  await using running = await release.startBroker({ loglet: 'memory', port: 0 })
  const { client } = await releaseIn(folder as string)
  await using sdk = await client.connect(running.url)
  await runGroupWorkload(sdk)
  await sdk.admin().deleteGroup('charger')
  const { log } = (running.broker as unknown as { engine: Engine }).engine.options
  const end = running.broker.applied as Lsn
  while (machine.applied < end)
    for (const item of await log.readNext(machine.applied as Lsn, end, 1 << 20)) {
      if (item.kind !== 'entry') throw new Error(`the log has a gap at ${machine.applied}`)
      apply(item.bytes)
    }
  return written
}

const seeded = Array.from({ length: logs }, (_, seed) => seededLog(seed))
await writeFile(join(target, 'groups.log.gz'), packLogs(seeded), { flag: 'wx' })
await writeFile(join(target, 'session.log.gz'), packLogs([await sessionLog()]), { flag: 'wx' })
