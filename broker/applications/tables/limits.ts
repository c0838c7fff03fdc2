// Checks requests against the limits of tables before anything is read or proposed.

import { invalidField, LogloomError } from '../../../wire/errors.ts'
import type { KeyRange, tableLimits } from '../../../wire/tables.ts'
import type { Rejection } from '../../core/state/decisions.ts'
import type { Write } from './requests.ts'
import { boundBytes, checkLimit, isLeaseId } from './state/conditions.ts'

/** A hundred years, which keeps the expiry time within the digits of its header. */
const ttlMsMax = 3_155_760_000_000

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function checkKey(key: Uint8Array): void {
  if (key.length === 0) throw invalidField('key', 'the key of a row cannot be empty')
  requireLimit(key.length, 'bytes in a key', 'rowKeyBytesMax')
}

/** @throws LIMIT_EXCEEDED */
export function checkRange(range: KeyRange): void {
  requireLimit(boundBytes(range), 'bytes in a key', 'rowKeyBytesMax')
}

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function checkWrite({ key, value, ttlMs, lease, keepsExpiry }: Write): void {
  checkKey(key)
  requireLimit(value?.length ?? 0, 'bytes in a value', 'rowValueBytesMax')
  if (keepsExpiry === true && (Boolean(ttlMs) || lease !== undefined || value === undefined))
    throw invalidField('keepsExpiry', 'only a put without a TTL or a lease can keep its expiry')
  if (keepsExpiry === true || (ttlMs === undefined && lease === undefined)) return
  const field = ttlMs === undefined ? 'lease' : 'ttlMs'
  if (value === undefined) throw invalidField(field, 'a delete cannot expire')
  if (lease !== undefined) checkLease(lease)
  if (ttlMs === undefined) return
  if (lease !== undefined) throw invalidField(field, 'a row has either a TTL or a lease')
  if (!(Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= ttlMsMax))
    throw invalidField(field, `${ttlMs}: use 1 to ${ttlMsMax} (ttlMsMax)`)
}

/** @throws INVALID_REQUEST */
export function checkLease(lease: string): void {
  if (!isLeaseId(lease)) throw invalidField('lease', 'use an id from grantLease')
}

/** @throws LIMIT_EXCEEDED */
export function requireLimit(actual: number, unit: string, name: keyof typeof tableLimits): void {
  throwIfRejected(checkLimit(actual, unit, name))
}

/** Throws a rejection that was found outside apply, and so has consumed no sequence number. */
export function throwIfRejected(rejection: Rejection | undefined): void {
  if (rejection !== undefined)
    throw new LogloomError(rejection.code, rejection.message, rejection.details)
}
