// Reads what the prefix of `storage` or `fromStorage` contains. It sends only GET requests.

import type { Chain } from '../../../loglets/chain.ts'
import type { BackendMetaStore } from '../../../loglets/metastore/backend-metastore.ts'
import { MetaStoreUnavailableError } from '../../../loglets/metastore/metastore.ts'
import { completeCopyOf } from '../../../loglets/mirror/mirror-chain.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { LogletRegistry } from '../../../loglets/registry.ts'
import { relocateChain } from '../../../loglets/relocate-chain.ts'
import { locationOf } from '../../../loglets/s3/s3-address.ts'
import { findLogAt } from '../../../loglets/virtual-log/occupied.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { openDetachedMetaStore } from '../../cluster/metastore-kind.ts'
import { awaitBackend, isOutage } from '../../core/backends/await-backend.ts'
import type { OpenBackends } from '../../core/backends/open-backends.ts'
import type { Settings } from '../../core/config/settings.ts'
import { checkStore } from '../../core/engine/check-store.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import {
  type BucketFacts,
  cameFromBucket,
  type DirectoryFacts,
  decodeContent,
  findOwnChain,
  type ObjectCheck,
  type ReadableBucket,
} from './facts.ts'

export interface InspectBucketOptions {
  readonly settings: Settings
  readonly directory: DirectoryFacts
  readonly backends: OpenBackends
  readonly registry: LogletRegistry
  readonly onOutage: 'wait' | 'report'
  readonly logger: BrokerLogger
}

/** A log that has left its bucket does not need it, so a `fromStorage` that was left in place waits only this long. */
const formerBucketTimeoutsMs = { yes: 2000, unknown: 10_000, no: 10_000 } as const

/** A failure to read the bucket is a fact too. @throws INVALID_CONFIG for an invalid address */
export async function inspectBucket(options: InspectBucketOptions): Promise<BucketFacts> {
  const { settings, directory, backends, onOutage, logger } = options
  const name = settings.storage || settings.fromStorage
  const metaStore = openDetachedMetaStore(name, backends)
  const own = settings.fromStorage === '' ? undefined : findOwnChain(directory)
  // An address that has responded before is right, so the wait for it has no limit.
  let hasResponded = hasReached(directory, name)
  const read = async (): Promise<ReadableBucket> => {
    const found = await readMetaStore(metaStore)
    hasResponded = true
    return readObjects(found, options)
  }
  try {
    if (own !== undefined) {
      const timeoutMs = formerBucketTimeoutsMs[cameFromBucket(directory, own, name)]
      return await withTimeout(nodeClock, timeoutMs, readMetaStore(metaStore), () => {
        throw new MetaStoreUnavailableError(`${name} did not respond within ${timeoutMs} ms`)
      })
    }
    if (onOutage === 'report') return await read()
    const shouldWait = (error: unknown): boolean => hasResponded && isOutage(error)
    return await awaitBackend(read, { clock: nodeClock, logger, shouldWait })
  } catch (error) {
    return { name, error: error as Error }
  }
}

/** `seen` may also describe a cluster's metastore, or another bucket. */
function hasReached({ seen, owner }: DirectoryFacts, name: string): boolean {
  if (seen === undefined || owner?.storage === undefined) return false
  return locationOf(owner.storage) === locationOf(name)
}

async function readMetaStore(metaStore: BackendMetaStore): Promise<ReadableBucket> {
  const content = decodeContent((await metaStore.read()).value)
  const { name, header } = metaStore
  return { name, content, header, strayLoglet: undefined, objects: { kind: 'pending' } }
}

async function readObjects(
  found: ReadableBucket,
  options: InspectBucketOptions,
): Promise<ReadableBucket> {
  const { settings, directory, backends, registry } = options
  const { name, content } = found
  // Each read takes a new handle, because another starting broker may give the metastore a new id.
  const readAgain = (): Promise<ReadableBucket> =>
    readMetaStore(openDetachedMetaStore(name, backends))
  if (content.kind === 'empty') {
    const strayLoglet = await findLogAt(registry, name)
    // Another broker may have just created this log.
    return strayLoglet === undefined ? found : { ...(await readAgain()), strayLoglet }
  }
  if (content.kind !== 'log' || (directory.hasState && !settings.readOnly)) return found
  let passes = 0
  const readChain = async (): Promise<Chain> => {
    const { chain = content.chain } = passes++ === 0 ? content : (await readAgain()).content
    return completeCopyOf(relocateChain(chain, name))
  }
  return { ...found, objects: await checkObjects(readChain, options) }
}

/** @throws the error of an outage */
async function checkObjects(
  readChain: () => Promise<Chain>,
  { settings: { acceptLoss }, registry, logger }: InspectBucketOptions,
): Promise<ObjectCheck> {
  let isPartial = false
  try {
    const loss = await checkStore({
      readChain,
      registry,
      clock: nodeClock,
      applied: 0,
      isAlone: false,
      acceptLoss,
      // A loss is logged when it is recorded.
      logger: acceptLoss === '' ? logger : undefined,
      onDeferred: () => {
        isPartial = true
      },
    })
    return loss === undefined ? { kind: 'complete', isPartial } : { kind: 'accepted', loss }
  } catch (error) {
    if (isOutage(error)) throw error
    return { kind: 'failed', error: error as Error }
  }
}
