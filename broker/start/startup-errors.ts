// Translates the errors of the log and the file system into protocol errors with a hint.

import { LogElsewhereError } from '../../loglets/chain.ts'
import {
  LogletFailedError,
  LogletLostError,
  LogletSpecError,
  LogletUnavailableError,
} from '../../loglets/contract.ts'
import { isIoError } from '../../loglets/file/io-monitor.ts'
import { ForeignMetaStoreError } from '../../loglets/metastore/cluster-metastore.ts'
import { MirrorIncompleteError } from '../../loglets/mirror/mirror-chain.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { MissingProviderError } from '../../loglets/registry.ts'
import { isInBucket } from '../../loglets/s3/s3-address.ts'
import { ForeignSealError } from '../../loglets/virtual-log/foreign-seal.ts'
import { AddressOccupiedError } from '../../loglets/virtual-log/occupied.ts'
import { NotOwnerError } from '../../loglets/virtual-log/ownership.ts'
import { retry } from '../../wire/async/backoff.ts'
import { type ErrorCode, LogloomError } from '../../wire/errors.ts'
import { notOwner } from '../core/engine/not-owner.ts'
import { isOutOfFiles, tooManyFiles } from '../core/host/file-limit.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { directoryMetaStoreName } from './continue-locally.ts'

type Translation = readonly [new (...args: never[]) => Error, ErrorCode, hint?: string]

/** The first matching class wins. */
const translations: readonly Translation[] = [
  [
    ForeignSealError,
    'DATA_DIR_FOREIGN',
    'a cluster or a copy of this directory has taken over the log: use that one instead',
  ],
  [
    AddressOccupiedError,
    'DATA_DIR_FOREIGN',
    'restore or mount the data directory of that log, or use --storage if it did; for a new log, choose another prefix',
  ],
  [LogElsewhereError, 'DATA_DIR_FOREIGN'],
  [MirrorIncompleteError, 'LOG_LOST', 'let the primary finish the copy, or restore a snapshot'],
  [ForeignMetaStoreError, 'DATA_DIR_FOREIGN'],
  [
    MissingProviderError,
    'INVALID_SPEC',
    'add its module to logletModules (--loglet-modules); to stop using it, ' +
      'run `logloom log switch SPEC` and `logloom log move all SPEC` while it is loaded',
  ],
  [LogletSpecError, 'INVALID_SPEC'],
  [LogletLostError, 'LOG_LOST'],
  [LogletFailedError, 'DATA_DIR_UNWRITABLE', 'check the data disk'],
  [LogletUnavailableError, 'LOG_UNAVAILABLE'],
]

/** Returns unknown errors unchanged. */
export function toLogloomError(cause: unknown): unknown {
  if (cause instanceof NotOwnerError) return notOwner(cause)
  const translate = (code: ErrorCode, hint?: string): LogloomError =>
    new LogloomError(code, (cause as Error).message, {}, { cause, ...(hint && { hint }) })
  const { notice } = cause instanceof LogElsewhereError ? cause : {}
  if (notice?.notice === 'left' && isInBucket(notice.to))
    return translate('DATA_DIR_FOREIGN', `pass --storage '${notice.to}'`)
  if (notice?.notice === 'left' && notice.to.startsWith(directoryMetaStoreName(''))) {
    const hint =
      'start the broker with that data directory, or promote its mirror; a new log needs another prefix'
    return translate('DATA_DIR_FOREIGN', hint)
  }
  for (const [type, code, hint] of translations)
    if (cause instanceof type) return translate(code, hint)
  if (isOutOfFiles(cause)) return tooManyFiles(cause)
  const code = (cause as { code?: unknown } | null)?.code
  if (code === 'ENOSPC') return translate('STORAGE_FULL')
  const isUnwritable = code === 'EACCES' || code === 'EROFS' || code === 'EPERM'
  return isUnwritable ? translate('DATA_DIR_UNWRITABLE') : cause
}

/** Repeats a start while it fails to read a file, as it waits for a storage backend. */
export function retryReadErrors<T>(start: () => Promise<T>, logger: BrokerLogger): Promise<T> {
  const throttle = new LogThrottle(nodeClock)
  return retry(start, {
    backoff: { baseMs: 250, maxMs: 5000 },
    sleep: ms => nodeClock.sleep(ms),
    shouldRetry: error => {
      const cause = readErrorIn(error)
      if (cause !== undefined && throttle.isDue) {
        logger.warn({ error: cause.message, hint: 'check the disk' }, 'waiting for a readable disk')
      }
      return cause !== undefined
    },
  })
}

function readErrorIn(error: unknown): Error | undefined {
  if (isIoError(error) && error.syscall === 'read') return error
  return error instanceof Error ? readErrorIn(error.cause) : undefined
}
