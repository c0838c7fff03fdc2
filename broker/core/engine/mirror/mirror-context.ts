// What the parts of mirroring share, and how they open the mirror.

import { type BlockStore, StoreError } from '../../../../loglets/block/block-store.ts'
import { RetryingStore } from '../../../../loglets/block/retrying-store.ts'
import { LogletUnavailableError } from '../../../../loglets/contract.ts'
import { type Content, contentOf } from '../../../../loglets/metastore/handover.ts'
import type { MetaStore } from '../../../../loglets/metastore/metastore.ts'
import type { MirrorLogOptions } from '../../../../loglets/mirror/mirror-log.ts'
import type { MirrorConfig } from '../../../../loglets/mirror-record.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { BrokerOptions, BrokerSettings, Buckets, MirrorOptions } from '../broker-options.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import type { TailCache } from '../read/tail-cache.ts'
import type { HistoryWindow } from '../undo/history-window.ts'
import { CheckSchedule } from './check-schedule.ts'
import { MirrorProgress } from './mirror-progress.ts'

export interface MirrorContext
  extends Pick<
    BrokerOptions,
    | 'log'
    | 'clock'
    | 'random'
    | 'nodeId'
    | 'logger'
    | 'checkpointSizes'
    | 'directoryCopyId'
    | 'quotaStore'
  > {
  readonly settings: BrokerSettings
  readonly machine: StateMachine
  readonly checkpointer: Checkpointer
  readonly window: HistoryWindow
  readonly progress: MirrorProgress
  readonly schedule: CheckSchedule
  readonly cache: Pick<TailCache, 'entry'>
  readonly buckets: Buckets | undefined
  readonly openReadOnlyLoglets: MirrorOptions['openReadOnlyLoglets']
  /** See `MirrorOptions.directoryIds`. */
  readonly directoryIds: () => readonly string[]
  /** The log is readable below this position. */
  readonly knownTail: () => number
  /** Reconfigures the log if it is unavailable. */
  readonly checkTail: () => Promise<number>
  readonly openMetaStore: (spec: string) => MetaStore
  /** Reads the metastore of any prefix, and keeps no client for it. */
  readonly readMetaStore: (spec: string) => Promise<Content>
  /** The same metastore for the same mirror. */
  readonly metaStoreOf: (mirror: Pick<MirrorConfig, 'id' | 'spec'>) => MetaStore
}

export function createMirrorContext(
  options: BrokerOptions,
  parts: Pick<
    MirrorContext,
    'settings' | 'window' | 'machine' | 'checkpointer' | 'cache' | 'knownTail' | 'checkTail'
  >,
): MirrorContext {
  const progress = new MirrorProgress(options.clock)
  let last: { readonly key: string; readonly metaStore: MetaStore } | undefined
  const openMetaStore = (spec: string): MetaStore => {
    if (options.mirror === undefined) throw noAccess()
    const metaStore = options.mirror.openMetaStore(spec)
    return {
      read: () => progress.timeRequest(metaStore.read()),
      write: (value, version) => metaStore.write(value, version),
      dispose: async () => metaStore.dispose?.(),
    }
  }
  const readMetaStore = async (spec: string): Promise<Content> => {
    const metaStore = openMetaStore(spec)
    try {
      return await contentOf(metaStore)
    } finally {
      await metaStore.dispose?.()
    }
  }
  const metaStoreOf: MirrorContext['metaStoreOf'] = ({ id, spec }) => {
    const key = `${id} ${spec}`
    if (last?.key !== key) last = { key, metaStore: openMetaStore(spec) }
    return last.metaStore
  }
  const schedule = new CheckSchedule(options.clock)
  const { buckets, directoryIds = () => [], openReadOnlyLoglets } = options.mirror ?? {}
  return {
    ...options,
    ...parts,
    progress,
    schedule,
    buckets,
    directoryIds,
    openReadOnlyLoglets,
    openMetaStore,
    readMetaStore,
    metaStoreOf,
  }
}

/** The `flush` option of a bucket's address. */
const flushPattern = /([?&])flush=(\d+)ms(&|$)/

/** The flush interval that the address asks for. */
export function flushMsOf(spec: string): number | undefined {
  const [, , ms] = flushPattern.exec(spec) ?? []
  return ms === undefined ? undefined : Number(ms)
}

/** The shipper waits for the flush interval, so the loglets must not wait again. */
export function mirrorLogOptions(
  { log, clock, random, metaStoreOf }: MirrorContext,
  mirror: Pick<MirrorConfig, 'id' | 'spec'>,
  metaStore: MetaStore = metaStoreOf(mirror),
): MirrorLogOptions {
  const spec = mirror.spec.replace(flushPattern, (_, before, _ms, after) => (after ? before : ''))
  const { registry } = log
  return { id: mirror.id, spec, metaStore, registry, clock, random }
}

/** Whether a crash can lose acknowledged entries of the spec. The mirror would then have entries that the log lacks. */
export function canLoseEntries({ log }: Pick<MirrorContext, 'log'>, spec: string): boolean {
  const { volatile, unsyncedMs } = log.registry.properties(spec)
  return volatile || (unsyncedMs > 0 && unsyncedMs < Infinity)
}

export function isSameLocation({ log }: Pick<MirrorContext, 'log'>, a: string, b: string): boolean {
  return log.registry.properties(a).location === log.registry.properties(b).location
}

/** Runs `work` on the objects under a prefix. @throws {LogletUnavailableError} if a request fails */
export async function withBucket<T>(
  { buckets, clock }: MirrorContext,
  spec: string,
  work: (store: BlockStore) => Promise<T>,
): Promise<T> {
  if (buckets === undefined) throw noAccess()
  const store = buckets.openStore(spec)
  try {
    return await work(new RetryingStore(store, clock))
  } catch (error) {
    throw error instanceof StoreError ? new LogletUnavailableError(error.message, error) : error
  } finally {
    await store.close?.()
  }
}

function noAccess(): LogloomError {
  return new LogloomError('INVALID_REQUEST', 'this broker was opened without access to mirrors')
}
