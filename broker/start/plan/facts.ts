// The input of `planStart`: what the operator has asked for, and what the data directory and the bucket contain.

import { type Chain, decodeChain, LogElsewhereError } from '../../../loglets/chain.ts'
import type { SeenState } from '../../../loglets/metastore/backend-metastore.ts'
import type { Note } from '../../../loglets/metastore/metastore.ts'
import type { ExpectedNotice, LeftNotice } from '../../../loglets/metastore/notice.ts'
import { locationOf } from '../../../loglets/s3/s3-address.ts'
import type { Loss } from '../../../loglets/virtual-log/accept-loss.ts'
import type { ClusterConfig, Role } from '../../cluster/cluster-settings.ts'
import type { SettingName, Settings } from '../../core/config/settings.ts'
import type { ClusterFile } from '../../core/host/cluster-file.ts'
import type { SecretFile } from '../secret-files.ts'

export interface StartRequest {
  /** They still include those that locate a log before its move to a bucket. */
  readonly settings: Settings
  /** It is undefined for a standalone broker. */
  readonly config: ClusterConfig | undefined
  /** `logserver` starts a node without a broker. */
  readonly role: Role
}

/** Receives why a flag has no effect on the open log, or undefined if it has one. */
export type FlagListener = (setting: SettingName, reason: string | undefined) => void

/** The value of a metastore. loglets/metastore/handover.ts explains the two notices. */
export type MetaStoreContent =
  | { readonly kind: 'empty'; readonly chain?: undefined }
  | { readonly kind: 'log'; readonly chain: Chain }
  | { readonly kind: 'expected'; readonly notice: ExpectedNotice; readonly chain?: undefined }
  /** The chain remains until the handover is complete. */
  | { readonly kind: 'left'; readonly notice: LeftNotice; readonly chain: Chain | undefined }

/** A directory that does not exist has the same facts as an empty one. */
export interface DirectoryFacts {
  readonly path: string
  /** It is undefined if any broker may use the directory. */
  readonly owner: ClusterFile | undefined
  /** The metastore of a standalone broker. */
  readonly content: MetaStoreContent
  /** The loglets that were being created or deleted. */
  readonly notes: readonly Note[]
  /** The ids of the loglets, which are listed only if no metastore is known. */
  readonly loglets: readonly string[]
  /** The id of the metastore of its cluster or bucket, once it has reached that. */
  readonly birth: string | undefined
  /** What it has last seen of a metastore on a storage backend. */
  readonly seen: SeenState | undefined
  readonly hasState: boolean
  readonly isCopy: boolean
  /** The location of the bucket that its log came from. Releases before 0.17.0 did not record it. */
  readonly formerBucket: string | undefined
  /** A start has created its log, or has seen from the untrimmed chain that it came from no bucket. */
  readonly isCreatedHere: boolean
  /** The ids of the log directories that an earlier start has declared lost. */
  readonly lostLogDirs: readonly string[]
  /** They are compared only if the settings name a bucket. */
  readonly secrets: readonly SecretFile[]
}

export type ObjectCheck =
  /** The check needs the position of the directory's state, so it runs when the log is opened. */
  | { readonly kind: 'pending' }
  /** With `isPartial`, the running broker checks the remaining segments. */
  | { readonly kind: 'complete'; readonly isPartial: boolean }
  | { readonly kind: 'accepted'; readonly loss: Loss }
  | { readonly kind: 'failed'; readonly error: Error }

export interface ReadableBucket {
  readonly name: string
  readonly content: MetaStoreContent
  /** The metastore's id, version and registry; undefined if the object does not exist. */
  readonly header: SeenState | undefined
  /** A loglet with entries at a prefix without a chain. */
  readonly strayLoglet: string | undefined
  readonly objects: ObjectCheck
}

/** The prefix that `storage` or `fromStorage` names. */
export type BucketFacts = ReadableBucket | { readonly name: string; readonly error: Error }

/** @throws {ChainInvalidError} */
export function decodeContent(value: Uint8Array | undefined): MetaStoreContent {
  if (value === undefined) return { kind: 'empty' }
  try {
    return { kind: 'log', chain: decodeChain(value) }
  } catch (error) {
    if (!(error instanceof LogElsewhereError)) throw error
    const { notice } = error
    if (notice.notice === 'expected') return { kind: 'expected', notice }
    const chain = notice.chain === undefined ? undefined : decodeChain(Buffer.from(notice.chain))
    return { kind: 'left', notice, chain }
  }
}

/** The chain of a standalone broker, unless it is still being taken out of a bucket. */
export function findOwnChain({ content }: DirectoryFacts): Chain | undefined {
  return content.kind === 'log' && content.chain.location === undefined ? content.chain : undefined
}

/** The `Segment.reason` of the first local segment after `fromStorage`. */
export const leftBucketReason = 'left the bucket'

/** Whether the directory's log came from the bucket `name`. It is unknown once an older release has trimmed the log. */
export function cameFromBucket(
  { formerBucket, isCreatedHere }: DirectoryFacts,
  chain: Chain,
  name: string,
): 'yes' | 'no' | 'unknown' {
  // The endpoint may have been renamed since.
  const withoutEndpoint = (location: string): string => location.replace(/\?.*/, '')
  if (formerBucket !== undefined) {
    return withoutEndpoint(formerBucket) === withoutEndpoint(locationOf(name)) ? 'yes' : 'no'
  }
  if (showsHandover(chain)) return 'yes'
  return isCreatedHere || showsLocalCreation(chain) ? 'no' : 'unknown'
}

/** Whether the chain is untrimmed, and has never left a bucket. */
export function showsLocalCreation(chain: Chain): boolean {
  return chain.segments[0]?.index === 0 && !showsHandover(chain)
}

function showsHandover({ segments }: Chain): boolean {
  return segments.some(({ reason }) => reason === leftBucketReason)
}
