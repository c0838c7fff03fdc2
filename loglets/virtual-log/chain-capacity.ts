// Bounds the chain, in segments and in bytes. A sealed log whose chain cannot take another segment would stay down,
// because shortening the chain takes appends. Limits are therefore checked before the seal, and spare the recoveries:
//
//   |------ any reconfiguration ------|--- recoveries only ---|
//                                   limit              what the metastore can store

import {
  type Chain,
  ChainInvalidError,
  encodeChain,
  extend,
  lastSegment,
  type SegmentPlan,
  segmentsMax,
} from '../chain.ts'
import { lsn } from '../contract.ts'
import { Knob } from '../knob.ts'
import type { MetaStore } from '../metastore/metastore.ts'

export interface ChainUsage {
  readonly unit: 'segments' | 'bytes'
  readonly used: number
  readonly limit: number
}

export const shortenChainRemedy =
  'drop old segments with a lower retention, or rewrite them with --log-erase-interval-ms'

/** The chain cannot take another segment. Nothing was sealed. */
export class ChainFullError extends ChainInvalidError {
  override readonly name = 'ChainFullError'
  override readonly code = 'CHAIN_FULL'
  readonly usage: ChainUsage

  constructor(usage: ChainUsage) {
    const { used, unit, limit } = usage
    super(`the chain is full at ${used} ${unit}, the limit is ${limit}: ${shortenChainRemedy}`)
    this.usage = usage
  }
}

const limits = {
  segments: new Knob('chain.segments', segmentsMax),
  bytes: new Knob('chain.bytes', 16 << 20),
} as const
/** The rest of a metastore's capacity is reserved for recoveries. */
const metaStoreShare = 0.8
/** Each health check needs the size. */
const encodedBytes = new WeakMap<Chain, number>()

export function measureChain(
  chain: Chain,
  { valueBytesMax = Infinity }: MetaStore,
): readonly ChainUsage[] {
  const bytes = encodedBytes.get(chain) ?? encodeChain(chain).length
  encodedBytes.set(chain, bytes)
  const bytesMax = Math.min(limits.bytes.value, Math.floor(valueBytesMax * metaStoreShare))
  return [
    { unit: 'segments', used: chain.segments.length, limit: limits.segments.value },
    { unit: 'bytes', used: bytes, limit: bytesMax },
  ]
}

/** For a reconfiguration that the log can do without. @throws {ChainFullError} */
export function requireBelowLimits(chain: Chain, metaStore: MetaStore): void {
  const full = measureChain(chain, metaStore).find(
    ({ unit, used, limit }) => limits[unit].isReachedBy(used) || used >= limit,
  )
  if (full !== undefined) throw new ChainFullError(full)
}

/** The error if the metastore may be unable to store the chain with this new segment, wherever the open one ends. */
export function findOverflow(
  chain: Chain,
  { valueBytesMax: limit }: MetaStore,
  plan: SegmentPlan,
): ChainFullError | undefined {
  if (limit === undefined) return undefined
  const end = Number.MAX_SAFE_INTEGER
  const used = encodeChain(
    extend(chain, lastSegment(chain).index, lsn(end), plan, lsn(end - 1)),
  ).length
  return used > limit ? new ChainFullError({ unit: 'bytes', used, limit }) : undefined
}
