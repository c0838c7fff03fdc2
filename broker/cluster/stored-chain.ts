// Reads and annotates the chain without a VirtualLog, which a log server and a starting broker do not have.

import { type Chain, decodeChain, encodeChain } from '../../loglets/chain.ts'
import { noticeIn } from '../../loglets/metastore/handover.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'

/** Undefined if the metastore has no value yet, or a notice of a handover. @throws {ChainInvalidError} */
export function chainIn(value: Uint8Array | undefined): Chain | undefined {
  return value === undefined || noticeIn(value) !== undefined ? undefined : decodeChain(value)
}

/**
 * Applies `step` by compare-and-set. It must leave the segments and the version alone, and may return its argument.
 * @returns the new version, if one was written
 * @throws {MetaStoreUnavailableError}
 */
export async function annotateChain(
  metaStore: MetaStore,
  step: (chain: Chain) => Chain,
): Promise<number | undefined> {
  for (let { value } = await metaStore.read(); ; ) {
    const chain = chainIn(value)
    const next = chain && step(chain)
    if (next === undefined || next === chain) return undefined
    const { version } = next
    const result = await metaStore.write(encodeChain({ ...next, version: version + 1 }), version)
    if (result.ok) return result.version
    value = result.value
  }
}
