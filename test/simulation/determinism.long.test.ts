import { describe, expect, it } from 'vitest'
import { withAppliedCommands } from './applied-commands.ts'
import type { RunResult } from './log-scenario.ts'
import { runSeeds, scenarios } from './run.ts'

interface FirstSeeds {
  readonly seeds: number
  /** States that these seeds must reach at least once; a run that never reaches them proves little. */
  readonly states: readonly string[]
}

const firstSeeds: Readonly<Record<string, FirstSeeds>> = {
  log: {
    seeds: 40,
    states: [
      'crash: torn',
      'crash: process only',
      'cas mismatch',
      'append unknown LOGLET_FLAKY',
      'reconfigured installed takeover',
      'gap lost',
    ],
  },
  moves: {
    seeds: 40,
    states: [
      'moved true',
      'moved false',
      'move LOGLET_FLAKY',
      'given up true',
      'gap trimmed',
      'crash: torn',
    ],
  },
  broker: {
    seeds: 25,
    states: [
      'crash: torn',
      'produce duplicate',
      'produce unknown',
      'publish conflict',
      'rebuilt',
      'switch',
    ],
  },
  brokers: {
    seeds: 70,
    states: [
      'same state everywhere',
      'states compared',
      'read only a head',
      'checkpoint checked',
      'client crash',
      'produce duplicate',
      'publish conflict',
      'failover',
      'fault: all',
      'fault: new disk',
      'crash: torn',
      'node ended by its disk',
      'trimmed',
      'switch',
      'reconfigured installed failure',
      'reconfigured lost-race failure',
    ],
  },
  interval: {
    seeds: 30,
    states: [
      'crash: torn',
      'crash: nothing kept',
      'crash: process only',
      'gap lost',
      'produce duplicate',
      'switch',
    ],
  },
  'brokers-interval': {
    seeds: 25,
    states: [
      'same state everywhere',
      'crash: torn',
      'crash: nothing kept',
      'gap lost',
      'fault: majority',
      'produce duplicate',
      'switch',
    ],
  },
  bucket: { seeds: 11, states: ['checkpoints', 'fault: all disks', 'no garbage', 'trimmed'] },
  tables: {
    seeds: 12,
    states: [
      'rows compared with the topic',
      'commit',
      'commit of expiring rows',
      'commit CONFLICT',
      'commit LEASE_EXPIRED',
      'table batch produced',
      'table compacted',
      'table trimmed',
      'table deleted',
      'moves: 1',
      'checkpoint checked',
      'crash: torn',
      'switch',
    ],
  },
  register: {
    seeds: 100,
    states: [
      'write ok',
      'write lost',
      'members changed',
      'write METASTORE_UNAVAILABLE',
      'fault: all',
      'fault: cut one way',
      'crash: torn',
      'crash: nothing kept',
    ],
  },
  blocks: {
    seeds: 30,
    states: [
      'a copy came too late',
      'append unknown LOGLET_SEALED',
      'append unknown LOGLET_UNAVAILABLE',
      'copied a segment',
      'cas mismatch',
      'crash: torn',
      'fault: pause',
      'gap filler',
      'reconfigured lost-race operator',
      'truncated',
    ],
  },
  'block-loglet': {
    seeds: 60,
    states: [
      'append refused LOGLET_REFUSED',
      'append unknown LOGLET_LOST',
      'append unknown LOGLET_UNAVAILABLE',
      'fault: crash',
      'fault: full store',
      'fault: pause',
      'gap trimmed',
    ],
  },
  zookeeper: {
    seeds: 50,
    states: [
      'fault: no leader',
      'fault: quota',
      'fault: sessions expired',
      'stale read',
      'took effect after the connection was lost',
      'copied a segment',
      'append unknown LOGLET_SEALED',
      'cas mismatch',
      'reconfigured lost-race operator',
      'truncated',
    ],
  },
  kafka: {
    seeds: 16,
    states: [
      'Produce kafkaStorageError',
      'transaction committed (commit)',
      'transaction aborted (abort)',
      'transaction aborted (timeout)',
      'transaction aborted (takeover)',
      'transaction aborted (operator)',
      'share records acknowledged',
      'applied abortedRemoved',
      'applied compacted',
      'switch',
    ],
  },
  'kafka-groups': {
    seeds: 16,
    states: [
      'JoinGroup notCoordinator',
      'ConsumerGroupHeartbeat coordinatorNotAvailable',
      'member died',
      'member left',
      'former owner fenced',
      'applied deleteOffsets',
    ],
  },
  cluster: {
    seeds: 50,
    states: [
      'fault: all',
      'fault: cut one way',
      'fault: new disk',
      'fault: pause',
      'fault: flap',
      'fault: fsync',
      'fault: full disk',
      'fault: slow disk',
      'node ended by its disk',
      'crash: torn',
      'cas mismatch',
      'append unknown LOGLET_SEALED',
      'append unknown LOGLET_UNAVAILABLE',
      'reconfigured installed failure',
      'reconfigured installed takeover',
      'reconfigured lost-race failure',
      'gap filler',
      'truncated',
    ],
  },
}

/** Regression seeds, with the state that each must still reach to be meaningful. */
const keptSeeds = [
  // A join whose client was gone created a phantom member, which held its partition forever. The seed that failed no
  // longer reaches this state; this one does, and never failed.
  { scenario: 'brokers', seed: 5019, state: 'joined when gone' },
  // A member failed over to a broker that had more partitions, and read as far as its former broker had allowed, so a
  // key's later record came first. As above; the seed that failed was 1559.
  { scenario: 'brokers', seed: 5099, state: 'more partitions than were told' },
  // A record was trimmed while a member held it, so others continued with later records in an added partition. As
  // above.
  { scenario: 'brokers', seed: 5015, state: 'order not judged' },
  // The only live broker's clock was minutes ahead. When the others came back, no lock expired until their clocks
  // caught up. As above; the seed that failed was 2698.
  { scenario: 'brokers', seed: 5009, state: 'fault: clock jump' },
] as const

it.each(keptSeeds)(
  'seed $seed of the $scenario scenario passes, and reaches: $state',
  async kept => {
    const report = await runSeeds(kept.scenario, kept.seed, { seeds: 1 })
    expect(report.failure).toBeUndefined()
    expect(report.states.get(kept.state) ?? 0).toBeGreaterThan(0)
  },
)

describe.each(Object.entries(scenarios))('the %s scenario', (name, run) => {
  const results = new Map<number, RunResult>()

  it('keeps every invariant through the first seeds, and reaches the required states', async () => {
    const { seeds, states } = firstSeeds[name] as FirstSeeds
    const report = await runSeeds(name, 1, { seeds }, (seed, result) => results.set(seed, result))
    expect(report.failure).toBeUndefined()
    for (const state of states) expect(report.states.get(state) ?? 0, state).toBeGreaterThan(0)
  })

  it('is deterministic for one seed, and differs for another', async () => {
    const digests = new Set<string>()
    for (const seed of [3, 4, 5]) {
      const again = await withAppliedCommands(() => run(seed))
      expect(again).toEqual(results.get(seed) ?? (await withAppliedCommands(() => run(seed))))
      digests.add(again.digest)
    }
    expect(digests.size).toBe(3)
  })
})
