// The errors that injected faults may cause, for the calls that several scenarios make. See strict.ts.

import type { Broker } from '../../broker/broker.ts'
import { AppendError, type VirtualLogEvent } from '../../loglets/virtual-log/virtual-log.ts'
import type { Codes, Strict } from './strict.ts'

/** A quorum or a backend does not respond, or a stale chain names a deleted loglet. Clients get LOG_UNAVAILABLE. */
export const unavailable: Codes = [
  'LOGLET_UNAVAILABLE',
  'LOGLET_STALLED',
  'LOGLET_LOST',
  'METASTORE_UNAVAILABLE',
]
/** A full or failing local disk. */
export const diskErrors: Codes = ['ENOSPC', 'EIO']
/** For a call that changes the chain of a shared log, which also needs space for a loglet or a note. */
export const chainChangeErrors: Codes = [...unavailable, ...diskErrors, 'LOGLET_REFUSED']
/** The causes of a failed append to a shared log. */
export const appendErrors: Codes = [...unavailable, 'LOGLET_SEALED', 'LOGLET_REFUSED']
/** See `Broker.propose`. */
export const proposeErrors: Codes = [
  'THROTTLED',
  'STORAGE_FULL',
  'SHUTTING_DOWN',
  'OUTCOME_UNKNOWN',
]

/** Checks the cause of a failed append, and counts it as the state "append OUTCOME CODE". */
export function expectAppendError(
  strict: Strict,
  codes: Codes,
  error: unknown,
): asserts error is AppendError {
  if (error instanceof AppendError) strict.expect(`append ${error.outcome}`, codes, error.cause)
  else strict.expect('append', [], error)
}

/** Checks the error that a VirtualLog reports in an event, if any. */
export function expectEvent(strict: Strict, codes: Codes, event: VirtualLogEvent): void {
  if ('error' in event) strict.handler(event.type, codes)(event.error)
}

/** Checks each error of a broker's tasks and recovery. The logger gets only some of them, and not their causes. */
export function expectBackgroundErrors(strict: Strict, codes: Codes, broker: Broker): void {
  const { barrier, stopping, tasks } = broker['engine']
  const spy = (target: object, method: string, name: string): void => {
    const original = (Reflect.get(target, method) as (...args: unknown[]) => void).bind(target)
    Reflect.set(target, method, (subject: unknown, error: unknown) => {
      if (!stopping.signal.aborted) strict.handler(name, codes)(error)
      original(subject, error)
    })
  }
  spy(tasks, 'failed', 'job')
  spy(barrier, 'logUnavailable', 'recovery')
}
