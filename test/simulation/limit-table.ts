// The limits that the simulation lowers, by the name of their knob. limits.long.test.ts checks that this file lists
// each knob, and that each limit is reached.

export interface LoweredLimit {
  /** A seed that lowers the limit picks one of these. */
  readonly values: readonly number[]
  /** A scenario that must reach it. */
  readonly reachedIn: string
  /** For a limit that rejects requests: the scenarios whose clients expect that. Default: all. */
  readonly only?: readonly string[]
}

/** Waits that only tests in real time shorten. They cost nothing in simulated time. */
export const realTimeKnobs: readonly string[] = [
  'block.graceMs',
  'mirror.blockedMs',
  'mirror.notifyTimeoutMs',
  'mirror.reportAfterMs',
  'mirror.waitMs',
  'sort.idleMs',
  'sort.pollMs',
]

export const limitTable: Readonly<Record<string, LoweredLimit>> = {
  'backfill.chunkEntries': { values: [4, 16], reachedIn: 'operator' },
  'backfill.fileBytes': { values: [1, 2000], reachedIn: 'operator' },
  'block.pageBlocks': { values: [2, 8], reachedIn: 'block-loglet' },
  'chain.bytes': { values: [400, 1000], reachedIn: 'log', only: ['log', 'broker', 'brokers'] },
  'chain.notes': { values: [1, 2], reachedIn: 'bucket' },
  'chain.segments': { values: [2, 3, 5], reachedIn: 'brokers', only: ['log', 'broker', 'brokers'] },
  'checkpoint.loggedKeys': { values: [1, 8], reachedIn: 'verifiable' },
  'checkpoint.opsPerFile': { values: [2, 8], reachedIn: 'snapshots' },
  'copy.trimmedPrefix': { values: [0, 3], reachedIn: 'moves' },
  'file.openFiles': { values: [1, 3], reachedIn: 'log' },
  'groups.movedClaims': { values: [0, 1], reachedIn: 'groups' },
  'hashCheck.interval': { values: [4, 32], reachedIn: 'brokers' },
  'history.events': { values: [1, 2], reachedIn: 'admin', only: ['admin'] },
  'history.timelines': { values: [2, 5], reachedIn: 'brokers' },
  'index.blockBytes': { values: [20, 60], reachedIn: 'broker' },
  'index.windowBatches': { values: [1, 5], reachedIn: 'broker' },
  'inventory.pageItems': { values: [1, 30], reachedIn: 'operator' },
  'inventory.removed': { values: [0, 2], reachedIn: 'operator' },
  'kafka.fetchSessions': { values: [1], reachedIn: 'kafka' },
  'keyIndex.runPostings': { values: [1, 8], reachedIn: 'records' },
  'log.openSealedLoglets': { values: [1, 2], reachedIn: 'blocks' },
  'meter.markBytes': { values: [200, 2000], reachedIn: 'broker' },
  'mirror.checkIntervalMs': { values: [1000, 10_000], reachedIn: 'mirror', only: ['mirror'] },
  'mirror.heartbeats': { values: [1, 20], reachedIn: 'mirror', only: ['mirror'] },
  'mirror.heldBytes': { values: [0, 3000], reachedIn: 'mirror', only: ['mirror'] },
  'mirror.segmentFlushes': { values: [2, 20], reachedIn: 'mirror', only: ['mirror'] },
  'producers.cachedLanes': { values: [1, 3], reachedIn: 'broker' },
  'producers.epoch': { values: [1, 3], reachedIn: 'kafka' },
  'queues.unpagedRecords': { values: [1, 3], reachedIn: 'groups' },
  'read.batches': { values: [1, 3], reachedIn: 'records' },
  'repair.changes': { values: [1], reachedIn: 'operator' },
  'replica.headCacheBytes': { values: [100, 2000], reachedIn: 'brokers' },
  'replica.sentEntryBytes': { values: [0, 1000], reachedIn: 'cluster' },
  'replica.unindexedBytes': { values: [100, 5000], reachedIn: 'operator' },
  'rows.leafEntries': { values: [2, 4], reachedIn: 'tables' },
  'sort.readsPerRun': {
    values: [1],
    reachedIn: 'records',
    only: ['log', 'broker', 'brokers', 'cluster', 'kafka', 'operator', 'records', 'snapshots'],
  },
  'streams.count': { values: [3, 4], reachedIn: 'streams', only: ['streams'] },
  'streams.ids': { values: [4, 8], reachedIn: 'streams', only: ['streams'] },
  'striped.smallBytes': { values: [4, 150], reachedIn: 'cluster' },
  'transactions.compacted': { values: [0, 2], reachedIn: 'kafka' },
  'trim.batches': { values: [1, 4], reachedIn: 'brokers' },
  'zookeeper.positions': { values: [20, 60], reachedIn: 'zookeeper' },
}
