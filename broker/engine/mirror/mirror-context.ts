// What the parts of mirroring share, and how they open the mirror.

import type { MetaStore } from '../../../loglets/metastore/metastore.ts'
import type { MirrorLogOptions } from '../../../loglets/mirror/mirror-log.ts'
import type { MirrorConfig } from '../../../loglets/mirror-record.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { BrokerOptions, BrokerSettings } from '../broker-options.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import { MirrorProgress } from './mirror-progress.ts'

export interface MirrorContext
  extends Pick<
    BrokerOptions,
    'log' | 'clock' | 'random' | 'nodeId' | 'logger' | 'checkpointSizes'
  > {
  readonly settings: BrokerSettings
  readonly machine: StateMachine
  readonly checkpointer: Checkpointer
  readonly progress: MirrorProgress
  /** The log is readable below this position. */
  readonly knownTail: () => number
  /** Reconfigures the log if it is unavailable. */
  readonly checkTail: () => Promise<number>
  readonly openMetaStore: (spec: string) => MetaStore
  /** The same metastore for the same mirror. */
  readonly metaStoreOf: (mirror: Pick<MirrorConfig, 'id' | 'spec'>) => MetaStore
}

export function createMirrorContext(
  options: BrokerOptions,
  parts: Pick<MirrorContext, 'settings' | 'machine' | 'checkpointer' | 'knownTail' | 'checkTail'>,
): MirrorContext {
  let last: { readonly key: string; readonly metaStore: MetaStore } | undefined
  const openMetaStore = (spec: string): MetaStore => {
    if (options.mirror !== undefined) return options.mirror.openMetaStore(spec)
    throw new LogloomError('INVALID_REQUEST', 'this broker was opened without access to mirrors')
  }
  const metaStoreOf: MirrorContext['metaStoreOf'] = ({ id, spec }) => {
    const key = `${id} ${spec}`
    if (last?.key !== key) last = { key, metaStore: openMetaStore(spec) }
    return last.metaStore
  }
  const progress = new MirrorProgress(options.clock)
  return { ...options, ...parts, progress, openMetaStore, metaStoreOf }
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
