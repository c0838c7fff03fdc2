// Caches a broker's S3 credentials and renews them before they expire.
//
// One load runs at a time. Requests wait for it only if they have no usable credentials, and a failed renewal leaves
// the current ones in use until they expire. There is no timer: an idle broker renews them with its next request.

import { withTimeout } from '../../wire/async/abortable.ts'
import { StoreError } from '../block/block-store.ts'
import type { Clock } from '../ports/ports.ts'
import type { S3Credentials } from './signature.ts'

export interface CredentialCacheOptions {
  /** @throws {StoreError} */
  readonly load: () => Promise<S3Credentials>
  readonly clock: Clock
  /** Called for a failed renewal, which no request may report. */
  readonly onError: (error: Error) => void
}

/** EC2 offers new credentials at least five minutes before the old ones expire. */
const renewAheadMs = 300_000
/** Between attempts to renew credentials that are still valid. */
const renewIntervalMs = 10_000
/** Between loads for failing requests, so that they cannot flood the source. */
const retryIntervalMs = 1000
/** How long a request waits for a load. */
const waitMs = 10_000
/** A load cannot be canceled. After this time it no longer prevents the next one. */
const abandonMs = 120_000

export class CredentialCache {
  private readonly options: CredentialCacheOptions
  private current: S3Credentials | undefined
  /** The error of the last load, if it failed. */
  private error: Error | undefined
  private loading: { readonly done: Promise<void>; readonly startedAt: number } | undefined
  private loadedAt = Number.NEGATIVE_INFINITY
  private rejectedAt = Number.NEGATIVE_INFINITY

  constructor(options: CredentialCacheOptions) {
    this.options = options
  }

  /** `rejected`: credentials that the store has just rejected, which are reloaded. @throws {StoreError} */
  async get(rejected?: S3Credentials): Promise<S3Credentials> {
    const { clock } = this.options
    const { current } = this
    const now = clock.now()
    if (current !== undefined && current !== rejected && this.remainingMs > 0) {
      if (this.remainingMs < renewAheadMs && now - this.loadedAt >= renewIntervalMs) this.load()
      return current
    }
    const isRejected = current !== undefined && current === rejected
    if (now - (isRejected ? this.rejectedAt : this.loadedAt) >= retryIntervalMs) {
      if (isRejected) this.rejectedAt = now
      this.load()
    }
    if (this.loading !== undefined)
      await withTimeout(clock, waitMs, this.loading.done, () => {
        this.error = timedOut()
      })
    // If the source returns credentials that seem expired, the store decides: this machine's clock may be wrong.
    if (this.current !== undefined && (this.error === undefined || this.remainingMs > 0))
      return this.current
    throw this.error as Error
  }

  private get remainingMs(): number {
    return (this.current?.expiresAtMs ?? Number.POSITIVE_INFINITY) - this.options.clock.wall()
  }

  private load(): void {
    const { clock, load, onError } = this.options
    const startedAt = clock.now()
    if (this.loading !== undefined) {
      if (startedAt - this.loading.startedAt < abandonMs) return
      onError(timedOut())
    }
    const finish = (credentials: S3Credentials | undefined, error?: Error): void => {
      if (this.loading?.done !== done) return
      this.loading = undefined
      this.loadedAt = clock.now()
      this.error = error
      if (error !== undefined && this.current !== undefined) onError(error)
      this.current = credentials ?? this.current
    }
    const done: Promise<void> = load().then(finish, (error: Error) => finish(undefined, error))
    this.loading = { done, startedAt }
  }
}

function timedOut(): StoreError {
  return new StoreError(
    'unreachable',
    'refused',
    `no AWS credentials within ${waitMs / 1000} s: check the network path to STS or SSO, or the credential_process`,
  )
}
