// Validation of numeric options.

import { LogloomError } from '../../wire/index.ts'
import { formatValue } from './values.ts'

/**
 * Validates a numeric option that must be at least `min`. Options that are sent to the broker also have a `max`, and
 * are rounded to integers.
 * @throws INVALID_REQUEST naming the limit
 */
export function numberOption(
  name: string,
  value: number | undefined,
  fallback: number,
  min: number,
  max?: number,
): number {
  if (value === undefined) return fallback
  const isNumber = typeof value === 'number' && !Number.isNaN(value)
  const given = isNumber && max !== undefined ? Math.round(value) : value
  const limit = isNumber && max !== undefined && given > max ? max : min
  if (isNumber && given >= min && given <= (max ?? Number.POSITIVE_INFINITY)) return given
  const range = max === undefined ? `a number ≥ ${min}` : `a number from ${min} to ${max}`
  throw new LogloomError('INVALID_REQUEST', `${name} must be ${range}, not ${formatValue(value)}`, {
    field: name,
    limit,
    actual: isNumber ? value : String(value),
  })
}

/**
 * Like {@link numberOption}, but clamps the value to `min`.
 * @throws INVALID_REQUEST if it is not a number, such as `Number(process.env.UNSET)`
 */
export function clampedOption(
  name: string,
  value: number | undefined,
  fallback: number,
  min: number,
): number {
  const given = value ?? fallback
  return numberOption(name, typeof given === 'number' ? Math.max(min, given) : given, fallback, min)
}

/** Checks a partition number or an offset. @throws INVALID_REQUEST */
export function nonNegativeInteger(name: string, value: unknown): number {
  if (Number.isSafeInteger(value) && (value as number) >= 0) return value as number
  throw new LogloomError(
    'INVALID_REQUEST',
    `${name} must be an integer ≥ 0, not ${formatValue(value)}`,
    { field: name, actual: String(value) },
  )
}
