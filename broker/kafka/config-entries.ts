// Parses the config entries of a request.

import { ApiError, kafkaError } from './errors.ts'

interface ConfigEntry {
  readonly name: string
  readonly value: string | null
}

/** The configs by name. As in Kafka, a null value is an error (`code`), not the default. @throws ApiError */
export function parseConfigEntries(
  configs: readonly ConfigEntry[],
  code: number = kafkaError.invalidRequest,
): Readonly<Record<string, string>> {
  return Object.fromEntries(configs.map(each => [each.name, requireValue(each, code)]))
}

/**
 * The value without what Kafka ignores: surrounding whitespace, the plus sign of an integer, and a repeated policy.
 * @throws ApiError
 */
export function requireValue(
  { name, value }: ConfigEntry,
  code: number = kafkaError.invalidRequest,
): string {
  if (value === null) throw new ApiError(code, `${name} has no value`)
  if (name === 'cleanup.policy')
    return [...new Set(value.split(',').map(item => item.trim()))].join(',')
  return value.trim().replace(/^\+(?=\d+$)/, '')
}
