// Validation of request fields that several operations share.

import { LogloomError } from '../../wire/errors.ts'
import { groupNameBytesMax, isGroupName } from '../../wire/group-name.ts'
import { checkTopicName } from '../../wire/topic-name.ts'
import {
  memberIdLengthMax,
  offsetsPerCommitMax,
  topicsPerMemberMax,
} from '../core/state/group-limits.ts'

/** @throws INVALID_GROUP */
export function checkGroupName(name: string): string {
  if (isGroupName(name)) return name
  throw new LogloomError(
    'INVALID_GROUP',
    `invalid group name ${JSON.stringify(name.slice(0, 40))}: ` +
      `use 1 to ${groupNameBytesMax} bytes of UTF-8 (groupNameBytesMax)`,
    { limit: groupNameBytesMax, actual: Buffer.byteLength(name) },
  )
}

/** Validates a client-chosen id. @throws INVALID_REQUEST */
export function checkMemberId(id: string, key = 'memberId'): string {
  if (/^[\x21-\x7e]+$/.test(id) && id.length <= memberIdLengthMax) return id
  throw new LogloomError(
    'INVALID_REQUEST',
    `field ${key}: use 1 to ${memberIdLengthMax} visible ASCII characters (memberIdLengthMax)`,
    { field: key, limit: memberIdLengthMax, actual: id.length },
  )
}

/** Validates a member's subscription. @throws LIMIT_EXCEEDED, INVALID_TOPIC_NAME */
export function checkTopicNames(names: readonly string[] = []): void {
  checkCount(names.length, 'topics', topicsPerMemberMax, 'topicsPerMemberMax')
  for (const name of names) checkTopicName(name)
}

/** Returns the rows of a group request. @throws LIMIT_EXCEEDED */
export function boundedRows<T>(rows: readonly T[], field: string): readonly T[] {
  checkCount(rows.length, field, offsetsPerCommitMax, 'offsetsPerCommitMax')
  return rows
}

/** @throws LIMIT_EXCEEDED */
export function checkCount(actual: number, unit: string, limit: number, limitName: string): void {
  if (actual <= limit) return
  const message = `${actual} ${unit}, the limit is ${limit} (${limitName})`
  throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual })
}

/** Validates the `limit` field of a listing. @throws INVALID_REQUEST */
export function checkListLimit(actual: number, limit: number, limitName: string): void {
  if (actual >= 1 && actual <= limit) return
  const message = `field limit: ${actual}: use 1 to ${limit} (${limitName})`
  throw new LogloomError('INVALID_REQUEST', message, { field: 'limit', limit, actual })
}

/** Checks that a number is at least 1, or at least 0 if the default is 0. @throws INVALID_REQUEST */
export function checkRange<K extends string>(
  request: { readonly [key in K]?: number | undefined },
  key: K,
  fallback: number,
  max: number,
): number {
  const value = request[key] ?? fallback
  const min = Math.min(1, fallback)
  if (value >= min && value <= max) return value
  throw new LogloomError('INVALID_REQUEST', `field ${key}: ${value}: use ${min} to ${max}`, {
    field: key,
    limit: max,
    actual: value,
  })
}
