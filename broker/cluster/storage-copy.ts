// Turns a restored copy of a bucket into a log of its own, before a broker writes to it. The copy's metastore names the
// original's objects and brokers, so it gets a chain that names the copy, no registrations, and a new identity, which
// the original's brokers and data directories reject.

import { randomUUID } from 'node:crypto'
import { type Chain, decodeChain, encodeChain } from '../../loglets/chain.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { contentOf } from '../../loglets/metastore/handover.ts'
import { isCopied, locationsOutside, relocateChain } from '../../loglets/relocate-chain.ts'
import { LogloomError } from '../../wire/errors.ts'
import { invalidConfig } from '../core/config/setting-value.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

/** Does nothing if another broker was first. @throws like {@link requireSelfContained} */
export async function detachCopy(metaStore: BackendMetaStore, logger: BrokerLogger): Promise<void> {
  const { name } = metaStore
  const { chain: value } = await contentOf(metaStore)
  const found = value && decodeChain(value)
  if (found === undefined || !isCopied(found, name)) return
  const chain = relocateChain({ ...found, version: found.version + 1, copyId: randomUUID() }, name)
  requireSelfContained(found, name)
  // If this fails, another broker on the copy was first.
  if (!(await metaStore.restart(encodeChain(chain), found.version))) return
  const { location: original, mirror } = found
  const hint =
    mirror &&
    `this log has no mirror: if it replaces the original, promote ${mirror.spec} only with --assume-loss`
  logger.warn(
    { storage: name, original, ...(hint && { hint }) },
    'the bucket is a copy, or its address has changed: it continues as a separate log',
  )
}

/** @throws INVALID_CONFIG if the copy at `name` shares loglets with its original */
export function requireSelfContained(found: Chain, name: string): void {
  const shared = locationsOutside(relocateChain(found, name), name)
  if (shared.length === 0) return
  throw invalidConfig(
    `${name} is a copy of ${found.location}, and would delete that log's data on ${shared.join(', ')}; ` +
      'nothing was changed',
    'storage',
    'start it with --read-only, run `logloom snapshot create`, and restore that into a new log',
  )
}

/** Call it before registering. @throws DATA_DIR_FOREIGN if the metastore is a copy that was not detached */
export function rejectCopy(name: string, chain: Chain): void {
  if (!isCopied(chain, name)) return
  throw new LogloomError(
    'DATA_DIR_FOREIGN',
    `the log of this data directory is at ${chain.location}, and ${name} is a copy of it or another address; ` +
      'nothing was changed',
    {},
    { hint: 'correct --storage; to continue the log at this address, use an empty --data' },
  )
}
