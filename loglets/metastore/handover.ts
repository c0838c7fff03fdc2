// Moves a log to another metastore, exactly once: its chain becomes the first value there.
//
//            old metastore             new metastore
//            chain, version v          empty
//       1    chain, version v          "expected" from this data directory
//       2    "left", with the chain    "expected"                              the chain cannot change now
//       3    "left"                    chain, version v + 1
//
// At any moment, at most one metastore has a writable chain: each step is one compare-and-set, and step 2 happens only
// after step 1 has prevented other nodes from starting a log in the new metastore. After a crash, the same call resumes
// from what the two contain. Before step 2 the log still belongs to the old metastore, so aborting changes nothing.
// Several nodes of a cluster may run the same handover concurrently.

import { type Chain, decodeChain, encodeChain, LogElsewhereError } from '../chain.ts'
import type { ClusterMetaStore } from './cluster-metastore.ts'
import { type MetaStore, MetaStoreUnavailableError } from './metastore.ts'
import { encodeNotice, type LeftNotice, type Notice } from './notice.ts'

export interface HandoverOptions {
  readonly from: MetaStore
  readonly to: Pick<ClusterMetaStore, 'read' | 'write' | 'birth'>
  /** The name of the new metastore, as shown to operators. */
  readonly name: string
  /** The node that imports the log, and the log's identity: its data directory, or its cluster's `birth`. */
  readonly node: string
  readonly store: string
  /**
   * Called between steps 1 and 2, and again after a crash: returns the chain for the new metastore. It may update
   * the old metastore, and must then return a chain with the new version. Default: the chain as it is.
   */
  readonly prepare?: (chain: Chain) => Promise<Chain>
  /** Called between steps 2 and 3, and again after a crash: the old metastore is closed permanently. */
  readonly onLeft?: () => void
}

/** The new metastore has, or expects, another log. Nothing was changed. */
export class HandoverRejectedError extends Error {
  override readonly name = 'HandoverRejectedError'
  readonly code = 'HANDOVER_REFUSED'
}

export interface Content {
  readonly version: number
  /** The encoded chain; undefined if the metastore is empty or holds a notice. */
  readonly chain: Uint8Array | undefined
  readonly notice: Notice | undefined
}

/**
 * Resolves once the new metastore has the chain, or immediately if the old one has none.
 * @throws {HandoverRejectedError}
 * @throws {MetaStoreUnavailableError} in which case the caller retries
 */
export async function handOver(options: HandoverOptions): Promise<void> {
  for (;;) if (await takeStep(options)) return
}

/** Returns true when the handover is complete. */
async function takeStep(options: HandoverOptions): Promise<boolean> {
  const { from, to, name, node, store, prepare, onLeft } = options
  const old = await contentOf(from)
  const left = old.notice?.notice === 'left' ? old.notice : undefined
  if (old.chain === undefined && left?.chain === undefined) return true
  const found = await contentOf(to)
  const { birth } = to
  if (left?.chain !== undefined) {
    checkTarget(left, name, birth)
    if (found.chain !== undefined) return true
    if (!isReservedFor(found.notice, store)) throw occupiedError(name, found)
    onLeft?.()
    const chain = decodeChain(new TextEncoder().encode(left.chain))
    const version = Math.max(old.version, found.version + 1)
    await to.write(encodeChain({ ...chain, version }), found.version, version)
    return false
  }
  if (found.chain === undefined && found.notice === undefined) {
    await to.write(encodeNotice({ notice: 'expected', node, store }), found.version)
    return false
  }
  if (!isReservedFor(found.notice, store)) {
    // Another node may have completed this handover between the two reads.
    if ((await contentOf(from)).version !== old.version) return false
    throw occupiedError(name, found)
  }
  // This node could not store what it has just read: its disk is full.
  if (birth === undefined)
    throw new MetaStoreUnavailableError('the metastore is not known to this node yet')
  const current = decodeChain(old.chain as Uint8Array)
  const prepared = (await prepare?.(current)) ?? current
  const chain = new TextDecoder().decode(encodeChain(prepared))
  await from.write(encodeNotice({ notice: 'left', to: name, birth, chain }), prepared.version)
  return false
}

/** Removes the chain from the old metastore, once the log has been opened with the new one. */
export async function forgetChain(from: MetaStore): Promise<void> {
  const { notice, version } = await contentOf(from)
  if (notice?.notice !== 'left' || notice.chain === undefined) return
  const { chain: _, ...rest } = notice
  await from.write(encodeNotice(rest), version)
}

/** The chain at the time the log left this metastore; undefined unless it still has to be written to the new one. */
export async function pendingChainOf(from: MetaStore): Promise<Chain | undefined> {
  const { notice } = await contentOf(from)
  if (notice?.notice !== 'left' || notice.chain === undefined) return undefined
  return decodeChain(new TextEncoder().encode(notice.chain))
}

export async function contentOf(metastore: MetaStore): Promise<Content> {
  const { value, version } = await metastore.read()
  const notice = noticeIn(value)
  return { version, chain: notice === undefined ? value : undefined, notice }
}

/** Undefined for a chain, and for an empty metastore. @throws {ChainInvalidError} */
export function noticeIn(value: Uint8Array | undefined): Notice | undefined {
  try {
    if (value !== undefined) decodeChain(value)
    return undefined
  } catch (error) {
    if (error instanceof LogElsewhereError) return error.notice
    throw error
  }
}

function isReservedFor(notice: Notice | undefined, store: string): boolean {
  return notice?.notice === 'expected' && notice.store === store
}

/** @throws {HandoverRejectedError} unless the log has left for the metastore with the id `birth` */
export function checkTarget(left: LeftNotice, name: string, birth: string | undefined): void {
  if (left.birth === birth) return
  throw new HandoverRejectedError(
    `the log of this data directory was moved to the metastore ${left.to} with id ${left.birth}; ` +
      `${name} is a different one, which ${birth === undefined ? 'is empty' : `has id ${birth}`}`,
  )
}

function occupiedError(name: string, { notice }: Content): HandoverRejectedError {
  return new HandoverRejectedError(
    notice?.notice === 'expected'
      ? `the metastore ${name} expects the log of node ${notice.node}`
      : `the metastore ${name} already has a log, and this data directory contains a different one`,
  )
}
