// Selects a cluster's metastore from `--metastore`: replicated on the nodes themselves (`paxos`), or on a storage
// backend (`KIND://ADDRESS`). Other code uses the common interface.

import type { Engines } from '../../loglets/backends.ts'
import {
  BackendMetaStore,
  readSeen,
  type SeenState,
} from '../../loglets/metastore/backend-metastore.ts'
import type {
  ClusterMetaStore,
  MetaStoreMember,
  StoredMetaStoreState,
} from '../../loglets/metastore/cluster-metastore.ts'
import type { MetaStore, NoteStore } from '../../loglets/metastore/metastore.ts'
import {
  Acceptor,
  type AcceptorOptions,
  readAcceptorState,
} from '../../loglets/metastore/paxos/acceptor.ts'
import {
  PaxosMetaStore,
  type PaxosMetaStoreOptions,
} from '../../loglets/metastore/paxos/paxos-metastore.ts'
import type { Net } from '../../loglets/ports/net.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import type { Clock, Disk, Random } from '../../loglets/ports/ports.ts'
import { NotOwnerError } from '../../loglets/virtual-log/ownership.ts'
import { invalidConfig } from '../core/config/setting-value.ts'
import { notOwner } from '../core/engine/not-owner.ts'
import { ephemeralDisk } from '../core/host/ephemeral-disk.ts'
import { peersFile } from './rpc/peer-list.ts'

export interface MetaStorePorts
  extends Pick<AcceptorOptions, 'abstains' | 'onDecided'>,
    Pick<PaxosMetaStoreOptions, 'forcedRecovery'> {
  readonly net: Net
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  /** Identifies the data directory. */
  readonly store: string
  /** Identifies this process. */
  readonly incarnation: string
  /** The members of a new cluster; must be the same on all its nodes. */
  readonly initialMembers: readonly MetaStoreMember[]
  readonly notes: NoteStore
}

export interface MetaStoreKind {
  /** What a data directory has stored about it. @throws INVALID_CONFIG if its cluster uses another kind of metastore */
  stored(disk: Disk): Promise<StoredMetaStoreState>
  /** Does no I/O. */
  open(ports: MetaStorePorts): ClusterMetaStore
}

const paxosDir = 'metastore/paxos'
const backendDir = 'metastore/engine'

const paxosKind: MetaStoreKind = {
  stored: async disk => {
    const other = await seenBackendMetaStore(disk)
    if ((other?.version ?? 0) > 0)
      throw invalidConfig(
        'metastore=paxos, but the cluster of this node has its metastore on a storage backend',
        'metastore',
        'use the same --metastore or --storage as before',
      )
    return readAcceptorState(disk, paxosDir)
  },
  open: ports =>
    new PaxosMetaStore({ ...ports, acceptor: new Acceptor({ ...ports, dir: paxosDir }) }),
}

/** @throws INVALID_CONFIG */
function providerOf(
  metastore: string,
  { registers }: Pick<Engines, 'registers'>,
  key = 'metastore',
): () => MetaStore {
  const [kind = '', address] = metastore.split(/:\/\/(.*)/s)
  const provider = registers.find(each => each.kind === kind)
  const known = ['paxos', ...registers.map(each => `${each.kind}://…`)].join(', ')
  if (provider === undefined || address === undefined)
    throw invalidConfig(`${key}=${metastore} is not supported`, key, `use ${known}`)
  try {
    provider.validate(address)
  } catch (error) {
    throw invalidConfig(`${key}: ${(error as Error).message}`, key, 'correct the address')
  }
  return () => provider.open(address)
}

/** @throws INVALID_CONFIG */
export function metaStoreKindOf(
  metastore: string,
  backends: Pick<Engines, 'registers'>,
): MetaStoreKind {
  if (metastore === 'paxos') return paxosKind
  const open = providerOf(metastore, backends)
  return {
    stored: async disk => {
      if ((await readAcceptorState(disk, paxosDir)).version > 0)
        throw invalidConfig(
          `metastore=${metastore}, but the cluster of this node has its metastore on the nodes`,
          'metastore',
          'use --metastore paxos, or omit it; a cluster can only move to --storage',
        )
      return (await seenBackendMetaStore(disk)) ?? { birth: undefined, version: 0 }
    },
    open: ports =>
      new BackendMetaStore({
        ...ports,
        store: open(),
        name: metastore,
        dir: backendDir,
      }),
  }
}

/** The metastore of `storage`, not compared with any data directory. Does no I/O. @throws INVALID_CONFIG */
export function openDetachedMetaStore(
  name: string,
  backends: Pick<Engines, 'registers'>,
  birth?: string,
): BackendMetaStore {
  const ports = { disk: ephemeralDisk(), dir: backendDir, clock: nodeClock, random: nodeRandom }
  const store = providerOf(name, backends, 'storage')()
  return new BackendMetaStore({ ...ports, store, name, birth, initialMembers: [] })
}

/** The id of the metastore that a data directory belongs to; undefined if it has never reached one. */
export async function storedBirth(disk: Disk): Promise<string | undefined> {
  return (
    (await seenBackendMetaStore(disk))?.birth ?? (await readAcceptorState(disk, paxosDir)).birth
  )
}

/** Ties a data directory to the metastore that its log has moved to. It gives up its vote in the old one. */
export async function adoptMetaStore(disk: Disk, metaStore: BackendMetaStore): Promise<void> {
  await metaStore.saveTo(disk, backendDir)
  for (const path of [paxosDir, peersFile]) await disk.remove(path)
  await disk.syncDir('metastore')
}

/** What a data directory has seen of a metastore on a storage backend; undefined if it never used one. */
export function seenBackendMetaStore(disk: Disk): Promise<SeenState | undefined> {
  return readSeen(disk, backendDir)
}

/** Deletes what a data directory has stored about a cluster that it did not become part of. */
export async function forgetCluster(disk: Disk): Promise<void> {
  for (const path of [paxosDir, backendDir, peersFile]) await disk.remove(path)
  await disk.syncDir('metastore')
}

/** Every node writes to an external metastore, at least to record its directory. @throws DATA_DIR_FOREIGN for a copy */
export function rejectCopyWithMetaStore(
  { isCopy }: { readonly isCopy: boolean },
  { metastore }: { readonly metastore: string },
): void {
  if (isCopy && metastore !== 'paxos')
    throw notOwner(new NotOwnerError('copy', `the metastore ${metastore}`))
}
