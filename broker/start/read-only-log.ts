// Opens the log of a broker with `readOnly`: a private fork of the log in a bucket (loglets/metastore/fork.ts). The
// broker does not register, so no other broker knows of it, and its backends reject every write.
//
// The fork's state must never be mistaken for the log's. So the data directory has an owner of its own, which no other
// broker accepts, and it is emptied at each start.

import { type Chain, decodeChain, lastSegment } from '../../loglets/chain.ts'
import { type Lsn, lsn } from '../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { forkLog } from '../../loglets/metastore/fork.ts'
import { completeCopyOf } from '../../loglets/mirror/mirror-chain.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { relocateChain } from '../../loglets/relocate-chain.ts'
import { withLoss } from '../../loglets/virtual-log/accept-loss.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { assert } from '../../wire/assert.ts'
import { LogloomError } from '../../wire/errors.ts'
import { type AsOf, parseMoment } from '../../wire/text/as-of.ts'
import { Broker } from '../broker.ts'
import { explainStorageError } from '../cluster/join-storage.ts'
import { openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import { awaitBackend, isOutage } from '../core/backends/await-backend.ts'
import { backendRegistry, type OpenBackends } from '../core/backends/open-backends.ts'
import type { BrokerOptions } from '../core/engine/broker-options.ts'
import { checkStore } from '../core/engine/check-store.ts'
import { ReadOnlyMode } from '../core/engine/read-only.ts'
import type { PastState } from '../core/engine/undo/rebuild-past.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { OpenLog, OpenLogOptions } from './open-log.ts'
import { openStore } from './open-store.ts'
import { noDrillSourceError } from './plan/bucket-rules.ts'
import { loadPast } from './read-only-past.ts'

const privateSpec = 'memory'

/** Deletes what an earlier read-only broker has left. */
export async function resetReadOnlyDirectory({ path }: DataDirectory): Promise<void> {
  for (const dir of ['state', 'cache']) await nodeDisk(path).remove(dir)
}

/** @throws INVALID_CONFIG if the prefix has no log; LOG_UNAVAILABLE, LOG_LOST, HISTORY_UNAVAILABLE */
export async function openReadOnlyLog(
  options: OpenLogOptions,
  backends: OpenBackends,
): Promise<OpenLog> {
  const { settings, backendLoglets, isStoreComplete, logger, onCheckDeferred } = options
  const { storage, memoryLogletBytesMax, acceptLoss } = settings
  const asOf = settings.asOf === '' ? undefined : parseMoment(settings.asOf)
  const source = openDetachedMetaStore(storage, backends)
  const readSource = async (): Promise<Chain> => {
    const { value } = await source.read()
    if (value !== undefined) return completeCopyOf(relocateChain(decodeChain(value), storage))
    throw noDrillSourceError(storage)
  }
  const ports = { clock: nodeClock, random: nodeRandom }
  const open = async (): Promise<OpenLog> => {
    const check = { ...ports, applied: 0, isAlone: false, acceptLoss, logger }
    const loss = isStoreComplete
      ? undefined
      : await checkStore({
          ...check,
          readChain: readSource,
          registry: backendRegistry(backendLoglets),
          onDeferred: onCheckDeferred,
        })
    const readChain = loss ? async () => withLoss(await readSource(), loss) : readSource
    const openFork = async (end: Lsn | undefined): Promise<VirtualLog> => {
      const memory = new MemoryLogletProvider({ bytesMax: memoryLogletBytesMax })
      const registry = backendRegistry([memory, ...backendLoglets])
      const metaStore = await forkLog({ readChain, end, registry, ports, spec: privateSpec })
      return VirtualLog.open({ ...ports, metaStore, registry, initialSpec: privateSpec })
    }
    const time = nodeClock.wall()
    const latest = await openFork(loss?.discarded?.to)
    const past = asOf && (await storePast(options, latest, asOf))
    const log = past ? await openFork(lsn(past.machine.applied)) : latest
    const end = { position: lastSegment(log.chain).start, time }
    const readOnly = new ReadOnlyMode(storage, end, past?.moment)
    return { log, probe: () => Promise.reject(readOnly.writeError()), readOnly }
  }
  return awaitBackend(open, { ...ports, logger }).catch((error: Error) => {
    throw explainStorageError(error)
  })
}

/** Leaves the state of that moment in the data directory, where the broker finds it. Closes the log. */
async function storePast(
  { applications, logDirs, logger }: OpenLogOptions,
  log: VirtualLog,
  asOf: AsOf,
): Promise<PastState> {
  assert(logDirs !== undefined, 'a read-only broker has a data directory', 0)
  const store = await openStore(logDirs.dirs.data)
  try {
    const tail = lastSegment(log.chain).start
    const past = await loadPast({ log, tail, store, applications, logger }, asOf)
    const { position, time } = past.moment
    logger.info(
      { position, asOf: new Date(time).toISOString() },
      'serving the log as of a past moment',
    )
    return past
  } finally {
    await Promise.all([store.close(), log.close()])
  }
}

/** @throws LOG_LOST if no checkpoint connects to the log */
export async function openReadOnlyBroker(options: BrokerOptions): Promise<Broker> {
  const opening = awaitBackend(() => Broker.open(options), { ...options, shouldWait: isOutage })
  const broker = await opening.catch((cause: unknown) => {
    if (!(cause instanceof LogloomError) || cause.code !== 'STATE_BEHIND') throw cause
    throw new LogloomError(
      'LOG_LOST',
      `the log begins at position ${String(cause.details.start)}, and no usable checkpoint reaches it`,
      cause.details,
      {
        cause,
        hint: 'if the writing brokers trimmed the log during this start, try again; a copy is incomplete',
      },
    )
  })
  // In a fork, the sessions of the writing brokers would keep their tasks and groups forever.
  await broker.endSessions(() => true)
  return broker
}
