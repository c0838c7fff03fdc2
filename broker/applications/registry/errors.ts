// The registry's errors. `details.registryCode` is Confluent's `error_code`, which starts with the HTTP status.

import { type ErrorCode, LogloomError } from '../../../wire/errors.ts'

export const registryCodes = {
  subjectNotFound: 40401,
  versionNotFound: 40402,
  schemaNotFound: 40403,
  subjectSoftDeleted: 40404,
  subjectNotSoftDeleted: 40405,
  versionSoftDeleted: 40406,
  versionNotSoftDeleted: 40407,
  configNotSet: 40408,
  modeNotSet: 40409,
  incompatible: 409,
  invalidSchema: 42201,
  invalidVersion: 42202,
  invalidLevel: 42203,
  invalidMode: 42204,
  notPermitted: 42205,
  isReferenced: 42206,
  invalidSubject: 42208,
  schemaTooLarge: 42209,
} as const

type Cause = keyof typeof registryCodes

const errorCodes: Readonly<Partial<Record<Cause, ErrorCode>>> = {
  subjectNotFound: 'UNKNOWN_SCHEMA',
  versionNotFound: 'UNKNOWN_SCHEMA',
  schemaNotFound: 'UNKNOWN_SCHEMA',
  incompatible: 'INCOMPATIBLE_SCHEMA',
  invalidSchema: 'INVALID_SCHEMA',
  schemaTooLarge: 'LIMIT_EXCEEDED',
}

/** The message must name the remedy if there is one, because Confluent's clients show nothing else. */
export function registryError(cause: Cause, message: string): LogloomError {
  const code = errorCodes[cause]
  const details = { registryCode: registryCodes[cause] }
  return new LogloomError(code ?? 'INVALID_REQUEST', message, details, code ? {} : { hint: '' })
}

/** @throws INVALID_SCHEMA */
export function rejectSchema(reason: string): never {
  throw registryError('invalidSchema', `Invalid schema: ${reason}`)
}

/** Shortens a text from a request. */
export const shown = (text: unknown): string => String(text).slice(0, 100)

// The next three have Confluent's wording, which some clients match.

export const subjectNotFound = (subject: string): LogloomError =>
  registryError('subjectNotFound', `Subject '${subject}' not found.`)

export const versionNotFound = (version: number | string): LogloomError =>
  registryError('versionNotFound', `Version ${version} not found.`)

export const schemaNotFound = (id?: number | string): LogloomError =>
  registryError('schemaNotFound', id === undefined ? 'Schema not found' : `Schema ${id} not found`)
