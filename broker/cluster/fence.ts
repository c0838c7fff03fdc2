// Stops a process that is no longer registered in the metastore (discovery.ts) from changing the log.
//
//   chain writes   conditional on the registration, in the same compare-and-set
//   acks           its successor's session closes its own in the log, and it checks here before it opens another
//   deletions      checked just before each request
//
// S3 has no conditions across objects, so a deletion that was sent just before the fence still completes. It is
// harmless: a process deletes only what the chain, or a stored checkpoint, had already made obsolete.

import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import type { BrokerRegistry, Registration } from '../../loglets/metastore/broker-registry.ts'
import { MetaStoreUnavailableError } from '../../loglets/metastore/metastore.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { NotOwnerError } from '../../loglets/virtual-log/ownership.ts'
import { retry } from '../../wire/async/backoff.ts'
import { hasCode, LogloomError } from '../../wire/errors.ts'
import type { WriteFence } from '../core/backends/backend.ts'

export interface FenceOptions {
  readonly self: Pick<Registration, 'node' | 'incarnation'>
  readonly metaStore: BackendMetaStore
  readonly clock: Clock
}

/** A response that took longer may predate a pause of this process, so the check is repeated. */
const freshMs = 1000
const checkAttemptsMax = 3

export class Fence implements WriteFence {
  private readonly options: FenceOptions
  private readonly fenced = new AbortController()
  private isArmed = false

  constructor(options: FenceOptions) {
    this.options = options
  }

  /** Aborted once this process is known to be fenced. The reason is a NODE_FENCED error. */
  get signal(): AbortSignal {
    return this.fenced.signal
  }

  /** Call it once this process is registered. */
  arm(): void {
    const { metaStore } = this.options
    this.isArmed = true
    metaStore.checkWriter = registry => {
      this.observe(registry)
      this.throwIfFenced()
    }
    metaStore.onChange(() => this.observe(metaStore.registry))
    this.observe(metaStore.registry)
  }

  /** Call it before this process deregisters. */
  disarm(): void {
    this.isArmed = false
  }

  /** Reads the registry. @throws {NotOwnerError} if this process is fenced; {MetaStoreUnavailableError} */
  async check(): Promise<void> {
    const { metaStore, clock } = this.options
    // Each attempt allows more time, in case the store is slow.
    for (let attempt = 0; attempt < checkAttemptsMax; attempt++) {
      this.throwIfFenced()
      const deadline = clock.now() + freshMs * 3 ** attempt
      await metaStore.read()
      this.throwIfFenced()
      if (clock.now() <= deadline) return
    }
    throw new MetaStoreUnavailableError(`the metastore ${metaStore.name} responds too slowly`)
  }

  /** Like {@link check}, but waits out an outage of the metastore. @throws NODE_FENCED */
  async confirm(): Promise<void> {
    await retry(() => this.check(), {
      backoff: { baseMs: 50, maxMs: 1000 },
      sleep: ms => this.options.clock.sleep(ms),
      shouldRetry: error => this.isArmed && error instanceof MetaStoreUnavailableError,
    }).catch((error: unknown) => {
      throw this.signal.reason ?? error
    })
  }

  /** Passes a fatal error on, unless this process is fenced. */
  async report(error: Error, onFatal: (error: Error) => void): Promise<void> {
    // The successor's trim may have overtaken this process. A restart would register again, and fence the successor.
    if (hasCode(error, ['STATE_BEHIND'])) await this.confirm().catch(() => {})
    if (!this.signal.aborted) onFatal(error)
  }

  private throwIfFenced(): void {
    if (this.signal.aborted)
      throw new NotOwnerError('unregistered', this.options.metaStore.name, this.signal.reason)
  }

  private observe(registry: BrokerRegistry | undefined): void {
    const { node, incarnation } = this.options.self
    const current = registry?.brokers.find(broker => broker.node === node)
    if (!this.isArmed || current?.incarnation === incarnation) return
    this.fenced.abort(fencedError(node, current === undefined ? 'unregistered' : 'replaced'))
  }
}

export function fencedError(node: string, reason: 'unregistered' | 'replaced'): LogloomError {
  const why =
    reason === 'unregistered'
      ? `node ${node} is no longer registered (it was replaced, removed, or unresponsive for too long)`
      : `another process has started as node ${node}`
  return new LogloomError('NODE_FENCED', `${why}, so this process stops`, { node })
}
