// Assembles what stores the state and reads records: the persister, the checkpointer, the tail cache and the reader.

import type { Applier } from '../engine/applier.ts'
import type { BrokerSettings, EngineOptions } from '../engine/broker-options.ts'
import { Checkpointer } from '../engine/checkpoints/checkpointer.ts'
import { isUnavailable } from '../engine/healer.ts'
import { Persister } from '../engine/persister.ts'
import { Reader } from '../engine/read/reader.ts'
import { nearTailMs, TailCache } from '../engine/read/tail-cache.ts'
import type { ReadBarrier } from '../engine/read-barrier.ts'
import type { StateMachine } from '../state/state-machine.ts'

export interface StorageArguments {
  readonly options: EngineOptions
  readonly settings: BrokerSettings
  readonly machine: StateMachine
  readonly barrier: Pick<ReadBarrier, 'sync'>
  readonly pauseApply: Applier['pause']
  readonly onCorruption: (lsn: number, detail: string) => void
  readonly onFatal: (error: Error) => void
}

export interface StorageParts {
  readonly cache: TailCache
  readonly reader: Reader
  readonly persister: Persister
  readonly checkpointer: Checkpointer
}

export function assembleStorage(args: StorageArguments): StorageParts {
  const { options, settings, machine, barrier, pauseApply, onCorruption, onFatal } = args
  const { log, clock, defer, readOnly } = options
  const cache = new TailCache(settings.tailCacheBytes, options.caches)
  const reader = new Reader({
    log,
    topics: machine.topics,
    history: machine.transactions.history,
    cache,
    // Other readers near the tail would fetch the same batches from another node.
    cachesAfter: settings.shared ? () => machine.logTime - nearTailMs : undefined,
    onCorruption,
    onTrimmed: readOnly && (lsn => readOnly.onTrimmed(lsn)),
    sync: () => barrier.sync(),
    defer,
  })
  const persister = new Persister({
    machine,
    store: options.store,
    syncLog: () => log.sync(),
    onMigrated: () => options.logger?.info({}, 'finished migrating the batch index'),
    onIdle: () => options.store.releaseMemory(),
    isLogVolatile: () => log.volatileSegments().length > 0,
    clock,
    defer,
    pauseApply,
    intervalMs: settings.stateCommitIntervalMs,
    onError: error =>
      options.logger?.error(
        { error: error.message },
        isUnavailable(error)
          ? 'cannot store the state until the log servers have synced; retrying'
          : 'cannot store the state: the disk is full; retrying',
      ),
    onFatal,
  })
  const checkpointer = new Checkpointer({
    defer,
    disk: options.disk,
    store: options.store,
    dataDir: options.dataDir,
    checkpointsDir: options.checkpointsDir,
    checkpointSizes: options.checkpointSizes,
    logger: options.logger,
    persister,
  })
  return { cache, reader, persister, checkpointer }
}
