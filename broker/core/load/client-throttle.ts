// Enforces the byte rates of Kafka client ids, in addition to those of the principal (account.ts).
//
// The most specific quota applies, in Kafka's order: user and client id, user and default client id, user; the same
// three for the default user; client id; default client id. A quota without a user is shared by all users.

import type { QuotaEntity } from '../../../wire/responses/security.ts'
import { everyone } from '../security/acl.ts'
import {
  type ByteRateKind,
  type ClientQuota,
  quotaClientIdLengthMax,
} from '../security/client-quota.ts'
import type { Quota } from '../security/quota.ts'
import { TokenBucket } from './token-bucket.ts'

export interface ClientQuotaSource {
  readonly clientQuotaCount: number
  clientQuota(entity: QuotaEntity): ClientQuota | undefined
  ownQuota(principal: string): Quota | undefined
}

/** Beyond this many buckets, a principal's further client ids share one. */
export const clientBucketsMax = 10_000

export class ClientThrottle {
  private readonly source: ClientQuotaSource
  private readonly buckets = new Map<string, TokenBucket>()

  constructor(source: ClientQuotaSource) {
    this.source = source
  }

  get bucketCount(): number {
    return this.buckets.size
  }

  /** Charges for a request that was served. @returns how long to delay the next one, in ms */
  charge(
    principal: string,
    clientId: string,
    kind: ByteRateKind,
    bytes: number,
    now: number,
  ): number {
    if (this.source.clientQuotaCount === 0) return 0
    // No quota names a longer id.
    const id = clientId.slice(0, quotaClientIdLengthMax + 1)
    const found = this.find(principal, id, kind)
    if (found === undefined) return 0
    const { rate, isShared, isDefault } = found
    let key = JSON.stringify([kind, isShared ? null : principal, id])
    if (isDefault && this.buckets.size >= clientBucketsMax && !this.buckets.has(key))
      key = JSON.stringify([kind, principal])
    const bucket = this.buckets.get(key) ?? new TokenBucket(rate, now)
    this.buckets.set(key, bucket)
    bucket.setRate(rate, now)
    return bucket.take(bytes, now)
  }

  /** The client id's consume rate, if it has a quota. */
  consumeRate(principal: string, clientId: string): number | undefined {
    if (this.source.clientQuotaCount === 0) return undefined
    return this.find(principal, clientId.slice(0, quotaClientIdLengthMax + 1), 'consumerByteRate')
      ?.rate
  }

  /** Removes the buckets that are as good as new. */
  sweep(now: number): void {
    for (const [key, bucket] of this.buckets) if (bucket.isFull(now)) this.buckets.delete(key)
  }

  private find(
    principal: string,
    id: string,
    kind: ByteRateKind,
  ):
    | { readonly rate: number; readonly isShared: boolean; readonly isDefault: boolean }
    | undefined {
    for (const user of [principal, everyone, undefined]) {
      for (const clientId of [id, null]) {
        const entity = user === undefined ? { clientId } : { principal: user, clientId }
        const rate = this.source.clientQuota(entity)?.[kind]
        if (rate !== undefined)
          return { rate, isShared: user === undefined, isDefault: clientId === null }
      }
      if (user !== undefined && this.source.ownQuota(user)?.[kind] !== undefined) break
    }
    return undefined
  }
}
