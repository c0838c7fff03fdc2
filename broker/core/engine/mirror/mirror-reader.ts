// Opens the mirror for a read of the past, on any broker. It is a private fork (loglets/metastore/fork.ts) on backends
// that reject writes, so it cannot disturb the shipper.

import { type Chain, ChainInvalidError, decodeChain } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { forkLog } from '../../../../loglets/metastore/fork.ts'
import { completeCopyOf } from '../../../../loglets/mirror/mirror-chain.ts'
import { restrictToMirror } from '../../../../loglets/mirror/mirror-metastore.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { asUnavailable } from '../unavailable.ts'
import { type PastLog, unavailable } from '../undo/past-log.ts'
import type { MirrorContext } from './mirror-context.ts'

export interface MirrorReader {
  readonly log: PastLog
  /** The mirror is readable below this position. */
  readonly tail: number
  close(): Promise<void>
}

const privateSpec = 'memory'

/** @throws HISTORY_UNAVAILABLE, LOG_UNAVAILABLE */
export async function openMirrorReader(context: MirrorContext): Promise<MirrorReader> {
  const { clock, random, openReadOnlyLoglets, progress } = context
  const { mirror } = context.log.chain
  // A shipper reports a tail only after it has compared the mirror with the log.
  const tail = progress.report?.tail
  if (!mirror || mirror.failure || tail === undefined || openReadOnlyLoglets === undefined) {
    throw unavailable(
      'it is not known to be a complete copy of this log',
      '`logloom log mirror` shows its state',
    )
  }
  const metaStore = restrictToMirror(context.metaStoreOf(mirror), mirror.id)
  const readChain = async (): Promise<Chain> =>
    completeCopyOf(decodeChain((await metaStore.read()).value as Uint8Array))
  const loglets = openReadOnlyLoglets()
  try {
    const registry = new LogletRegistry([new MemoryLogletProvider(), ...loglets.providers])
    const ports = { clock, random }
    const fork = await forkLog({ readChain, registry, ports, spec: privateSpec, end: lsn(tail) })
    const log = await VirtualLog.open({
      ...ports,
      metaStore: fork,
      registry,
      initialSpec: privateSpec,
    })
    return { log, tail, close: () => log.close().then(() => loglets.close()) }
  } catch (error) {
    await loglets.close()
    if (error instanceof ChainInvalidError) throw unavailable(error.message)
    throw asUnavailable(error) ?? error
  }
}
