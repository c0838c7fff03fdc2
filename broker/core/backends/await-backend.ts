// Waits out transient errors of a storage backend during a start. A backend that has never responded may have a wrong
// address, so the wait for it is limited.

import { StoreError } from '../../../loglets/block/block-store.ts'
import { GrpcFailure } from '../../../loglets/etcd/grpc.ts'
import { KafkaError } from '../../../loglets/kafka/errors.ts'
import { MetaStoreUnavailableError } from '../../../loglets/metastore/metastore.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { HttpError } from '../../../loglets/s3/http-client.ts'
import { isConnectionError, isRejection } from '../../../loglets/zookeeper/errors.ts'
import { retry } from '../../../wire/async/backoff.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { BrokerLogger } from '../host/logger.ts'

export interface AwaitBackendOptions {
  readonly clock: Clock
  readonly logger?: BrokerLogger | undefined
  /** Errors to retry without a limit, besides those of {@link isOverloaded}. */
  readonly shouldWait?: (error: unknown) => boolean
}

/** How long a start retries an address that accepts no connection. */
const unreachableMsMax = 30_000

/** Repeats `work` after transient errors, with periodic warnings. */
export function awaitBackend<T>(work: () => Promise<T>, options: AwaitBackendOptions): Promise<T> {
  const { clock, logger, shouldWait } = options
  const logThrottle = new LogThrottle(clock)
  let deadline = clock.now() + unreachableMsMax
  return retry(work, {
    backoff: { baseMs: 50, maxMs: 1000 },
    sleep: ms => clock.sleep(ms),
    shouldRetry: error => {
      if (isOverloaded(error)) deadline = Infinity
      if (shouldWait?.(error) !== true && !(isOutage(error) && clock.now() < deadline)) return false
      if (logThrottle.isDue)
        logger?.warn({ error: (error as Error).message }, 'waiting for the storage backend')
      return true
    },
  })
}

/** Whether a backend or a metastore is unreachable or failing, as opposed to rejecting this process. */
export function isOutage(error: unknown): boolean {
  for (const cause of causesOf(error)) {
    if (cause instanceof StoreError) return cause.reason === 'unreachable'
    if (cause instanceof KafkaError) return cause.isTransient
    if (isConnectionError(cause)) return true
  }
  return error instanceof MetaStoreUnavailableError
}

/** An outage in which the backend accepts connections, which shows that the address is right. */
export function isOverloaded(error: unknown): boolean {
  return isOutage(error) && !causesOf(error).some(isConnectFailure)
}

function isConnectFailure(error: Error): boolean {
  if (error instanceof HttpError) return !error.wasSent
  if (error instanceof GrpcFailure) return error.stage !== 'sent'
  if (error instanceof KafkaError) return error.errorName === undefined
  return isRejection(error, 'UNAVAILABLE')
}

function causesOf(error: unknown): readonly Error[] {
  return error instanceof Error ? [error, ...causesOf(error.cause)] : []
}
