// Connects a broker to what it needs for its mirror: the bucket's metastore, and the other brokers.

import { ForeignMetaStoreError } from '../../loglets/metastore/cluster-metastore.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { parseS3Address } from '../../loglets/s3/s3-address.ts'
import { redactSpec } from '../../loglets/spec.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import type { OpenBackends } from '../core/backends/open-backends.ts'
import type { MirrorOptions, ReadOnlyLoglets } from '../core/engine/broker-options.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

/** @throws INVALID_SPEC, {LogletSpecError} */
export function openMirrorMetaStore(spec: string, backends: OpenBackends): MetaStore {
  if (!spec.startsWith('s3://')) {
    const [shown, hint] = [redactSpec(spec), 'use s3://BUCKET/PREFIX']
    throw new LogloomError('INVALID_SPEC', `${shown} is not a bucket`, { spec: shown }, { hint })
  }
  parseS3Address(spec.slice('s3://'.length))
  let metaStore = openDetachedMetaStore(spec, backends)
  // A promotion through another address of the bucket changes the metastore's id. The chain identifies the mirror.
  const call = <T>(request: () => Promise<T>): Promise<T> =>
    request().catch((error: unknown) => {
      if (!(error instanceof ForeignMetaStoreError)) throw error
      metaStore = openDetachedMetaStore(spec, backends)
      return request()
    })
  return {
    read: () => call(() => metaStore.read()),
    write: (value, version) => call(() => metaStore.write(value, version)),
    dispose: () => metaStore.dispose(),
  }
}

export function openReadOnlyLoglets(backends: OpenBackends): ReadOnlyLoglets {
  const readOnly = backends.openReadOnly()
  return { providers: readOnly.createLogletProviders(undefined), close: () => readOnly.close() }
}

export function mirrorPeersOf(cluster: ClusterNode): MirrorOptions['cluster'] {
  const others = (): readonly string[] =>
    cluster.members().flatMap(({ node, broker }) => (broker && node !== cluster.self ? node : []))
  return { net: cluster.net, others }
}

/** Returns whether the log had that mirror. The id makes a setting that is left in place harmless. */
export async function removeMirror(
  log: VirtualLog,
  id: string,
  logger: BrokerLogger,
): Promise<boolean> {
  const { mirror } = log.chain
  if (mirror?.id !== id) return false
  await log.changeMirror(latest => (latest?.id === id ? undefined : latest))
  logger.warn({ spec: mirror.spec }, 'the mirror was removed')
  return true
}
