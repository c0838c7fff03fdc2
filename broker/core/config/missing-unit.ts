// Rejects a retention that is a small plain number. `30` is meant as days or gigabytes, and would delete everything.

import { LogloomError } from '../../../wire/errors.ts'

/** The broker's and the topics' settings that say how much is kept. */
const retentionUnits: ReadonlyMap<string, 'ms' | 'bytes'> = new Map([
  ['logRetentionMs', 'ms'],
  ['logRetentionBytes', 'bytes'],
  ['offsetsRetentionMs', 'ms'],
  ['historyMs', 'ms'],
  ['retention.ms', 'ms'],
  ['retention.bytes', 'bytes'],
  ['delete.retention.ms', 'ms'],
])

const plainNumberMin = 1000

/**
 * Checks a value as the user has written it. Zero needs no unit.
 * @param source names the setting in the error
 * @throws INVALID_CONFIG
 */
export function checkRetentionUnit(key: string, value: unknown, source = key): void {
  const unit = retentionUnits.get(key)
  const actual = typeof value === 'string' || typeof value === 'number' ? Number(value) : 0
  if (unit === undefined || !(actual > 0 && actual < plainNumberMin)) return
  // One byte is the usual way to keep only the latest batch.
  if (unit === 'bytes' && actual === 1) return
  const [likely, exact] = unit === 'ms' ? ['d', 'ms'] : ['GiB', 'B']
  throw new LogloomError(
    'INVALID_CONFIG',
    `${source}: ${actual} means ${actual} ${unit}; a value below ${plainNumberMin} needs a unit`,
    { key, limit: plainNumberMin, actual },
    { hint: `write ${actual}${likely}, or ${actual}${exact} if you mean that` },
  )
}
