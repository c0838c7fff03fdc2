// The resources of a broker, which are closed in reverse order, both after a failed start and at shutdown. Unlike
// `AsyncDisposableStack`, it can hand single resources to a new owner, and it reports the first error.

import type { BrokerLogger } from '../core/host/logger.ts'

interface Resource {
  close(): Promise<void> | void
}

export class ResourceStack {
  private readonly logger: BrokerLogger
  private readonly resources = new Set<Resource>()
  private closing: Promise<void> | undefined

  constructor(logger: BrokerLogger) {
    this.logger = logger
  }

  use<T extends Resource | undefined>(resource: T): T {
    if (resource !== undefined) this.resources.add(resource)
    return resource
  }

  defer(close: Resource['close']): void {
    this.use({ close })
  }

  /** Replaces the `parts` with an owner that closes them itself. */
  transfer<T extends Resource>(parts: readonly Resource[], owner: T): T {
    for (const part of parts) this.resources.delete(part)
    return this.use(owner)
  }

  /** Closes each resource, even if others fail. Idempotent. @throws the first error, and logs the others */
  close(): Promise<void> {
    this.closing ??= this.closeAll()
    return this.closing
  }

  /** Logs all errors, so that none hides the failure that the caller reports. */
  closeAfterFailure(): Promise<void> {
    return this.close().catch((error: Error) => this.report(error))
  }

  private async closeAll(): Promise<void> {
    let first: Error | undefined
    for (const resource of [...this.resources].reverse()) {
      try {
        await resource.close()
      } catch (error) {
        if (first === undefined) first = error as Error
        else this.report(error as Error)
      }
    }
    if (first !== undefined) throw first
  }

  private report({ message }: Error): void {
    this.logger.warn({ error: message }, 'a part of the broker did not close cleanly')
  }
}
