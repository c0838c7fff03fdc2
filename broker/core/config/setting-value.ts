// Parses the value of one setting from a string or JSON.
//
// Guarantees: durations and sizes may have a unit (wire/text/units.ts) and are converted to whole milliseconds or
// bytes. A plain number is in the setting's own unit. Errors name the source, the value and the accepted forms.

import { LogloomError } from '../../../wire/errors.ts'
import { matchChoice } from '../../../wire/text/choice.ts'
import { quantities } from '../../../wire/text/units.ts'
import type { Setting } from './settings-table.ts'

/** Converts `value` to the setting's type. @throws INVALID_CONFIG naming `source` */
export function parseSettingValue(source: string, value: unknown, setting: Setting): unknown {
  const { choices, type } = setting
  if (isNested(value)) {
    const hint = 'use a string, a number, true, false or a list of strings'
    throw invalidConfig(`${source}: the value has nested lists or objects`, source, hint)
  }
  if (type === 'string' && typeof value === 'string') return matchChoice(value, choices)
  if (type === 'list') {
    const items =
      typeof value === 'string'
        ? value
            .split(',')
            .map(v => v.trim())
            .filter(v => v !== '')
        : value
    if (Array.isArray(items) && items.every(v => typeof v === 'string'))
      return items.map(item => matchChoice(item, choices))
  }
  if (type === 'boolean') {
    if (typeof value === 'boolean') return value
    const text = typeof value === 'string' ? matchChoice(value, ['true', '1', 'false', '0']) : value
    if (text === 'true' || text === '1' || text === '') return true
    if (text === 'false' || text === '0') return false
  }
  if (type === 'number') return numberValue(source, value, setting)
  const expected = { string: 'a string', list: 'a comma-separated list', boolean: 'true or false' }
  throw wrongType(source, value, expected[type])
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** No setting has such a value, and a deep one could not be shown in an error. */
const isNested = (value: unknown): boolean => isObject(value) && Object.values(value).some(isObject)

function numberValue(source: string, value: unknown, setting: Setting): number {
  const { unit, min = 1, max = Number.MAX_SAFE_INTEGER } = setting
  const text = typeof value === 'string' ? value.trim() : ''
  const measure = measureOf(unit)
  const measured = measure?.parse(unit === 'bytes/s' ? text.replace(/\/s$/, '') : text)
  const n = measured ?? (text === '' ? value : Number(text))
  if (typeof n === 'number' && Number.isSafeInteger(n) && n >= min && n <= max) return n
  const range = max === Number.MAX_SAFE_INTEGER ? `>= ${min}` : `from ${min} to ${max}`
  if (measure === undefined) throw wrongType(source, value, `an integer ${range}`)
  // The syntax is valid, so report the range.
  if (measured !== undefined)
    throw invalidConfig(
      `${source}: ${JSON.stringify(value)} is ${measured} ${unit}, which is out of range`,
      source,
      `use a ${measure.name} ${range} ${unit}`,
    )
  const expected = `a ${measure.name} or a whole number of ${unit} ${range}`
  throw wrongType(source, value, expected, `for example ${measure.examples}`)
}

function measureOf(unit: Setting['unit']) {
  if (unit === 'ms') return quantities.ms
  return unit === 'bytes' || unit === 'bytes/s' ? quantities.bytes : undefined
}

function wrongType(
  source: string,
  value: unknown,
  expected: string,
  hint = `use ${expected}`,
): LogloomError {
  return invalidConfig(
    `${source}: ${JSON.stringify(value)} is not ${expected}`,
    source,
    // For a Service named logloom, Kubernetes sets LOGLOOM_PORT=tcp://10.0.0.1:5640 in every container.
    String(value).startsWith('tcp://')
      ? `Kubernetes sets this for a Service: set enableServiceLinks: false on the pod, or use the flag`
      : hint,
  )
}

/** Creates the error for an invalid setting. */
export function invalidConfig(message: string, key: string, hint: string): LogloomError {
  return new LogloomError('INVALID_CONFIG', message, { key }, { hint })
}
