// Checks the options of SDK calls. Unknown options, which would otherwise be ignored silently, cause a warning, and
// enumerated options are checked against their allowed values.
//
// Each table of options is declared next to its type, and the compiler verifies that it names every key.

import { invalidRequest } from '../../wire/errors.ts'
import { type Aliases, nearestName, unknownOption, warnOnce } from '../../wire/text/did-you-mean.ts'
import { typeName } from './values.ts'

/** The options that a call accepts. */
export interface KnownOptions<T = Record<string, unknown>> {
  readonly call: string
  /** Every option's name, with its allowed values if it is enumerated. Function and object values are not checked. */
  readonly names: Readonly<Record<keyof T, true | readonly (string | boolean)[]>>
  /** Options without which the call would fail or do something else. Misspelling one is an error, not a warning. */
  readonly critical?: readonly string[]
  /** The lowercase names that other libraries use for these options. */
  readonly aliases?: Aliases
  /** Makes each unknown option an error. */
  readonly isStrict?: true
  /** Options that the call lacks, and that must not be ignored because the result would differ. */
  readonly unsupported?: Unsupported
}

/** Patterns of option names, each with the remedy. */
export type Unsupported = readonly (readonly [names: RegExp, remedy: string])[]

/** A group's members share all records, so they cannot filter them. */
export const noFilters: Unsupported[number] = [
  /^(keys?|(key)?prefix|filter|where|match|headers?)$/i,
  'skip the other records in your code, or use client.read',
]

/** Only `send` and `enqueue` deduplicate by a key. */
export const idempotencyKeys: Unsupported[number] = [
  /^idempoten(cy|ce|t)(key|id)/i,
  'to write a record once, use producer.send(topic, record, { idempotencyKey }); ' +
    'to add a job once, use client.jobs(topic).add(value, { id })',
]

export const errorOrSkip = ['error', 'skip']

/** The `retry` option of `run`, for queues. */
interface RetryOptions {
  readonly attempts: number
  readonly backoffMs?: number
  readonly maxBackoffMs?: number
}

const retryOptions: KnownOptions<RetryOptions> = {
  call: 'retry',
  names: { attempts: true, backoffMs: true, maxBackoffMs: true },
  aliases: { retries: 'attempts', initialretrytime: 'backoffMs', maxretrytime: 'maxBackoffMs' },
}

/**
 * Warns once about each unknown option.
 * @throws INVALID_REQUEST if `options` is not an object, a critical option is misspelled, or one is unsupported
 */
export function checkOptions(known: KnownOptions, options: unknown): void {
  const { call, names, critical = [], aliases } = known
  if (typeof options !== 'object' || options === null)
    throw invalidRequest(`${call}: options must be an object, not ${typeName(options)}`)
  for (const name in options) {
    if (Object.hasOwn(names, name)) {
      const allowed = names[name]
      if (typeof allowed === 'object')
        checkChoice(call, name, (options as Record<string, unknown>)[name], allowed)
      continue
    }
    const unsupported = [...(known.unsupported ?? []), idempotencyKeys]
    rejectUnsupported(unsupported, `${call} has no option`, options, name)
    const suggestion = nearestName(name, Object.keys(names), aliases)
    const isMissing =
      suggestion !== undefined &&
      critical.includes(suggestion) &&
      !Object.hasOwn(options, suggestion)
    if (isMissing || known.isStrict)
      throw invalidRequest(
        `${call} has no option ${name}: use ${suggestion ?? Object.keys(names).join(', ')}`,
        {
          field: suggestion ?? name,
        },
      )
    warnOnce(call, name, () => unknownOption(call, name, suggestion))
  }
}

/** Warns once about each selector that is present but undefined, as a missing user id is: it restricts nothing. */
export function warnIfUndefined(
  call: string,
  options: object | undefined,
  selectors: readonly string[],
): void {
  for (const name in options) {
    if (selectors.includes(name) && (options as Record<string, unknown>)[name] === undefined)
      warnOnce(
        call,
        name,
        () => `${call}: ${name} is undefined, so it selects all: set it or omit it`,
      )
  }
}

/** @throws INVALID_REQUEST that starts with `prefix` if `given[name]` is set and matches a pattern */
export function rejectUnsupported(
  unsupported: Unsupported,
  prefix: string,
  given: object,
  name: string,
): void {
  const value = (given as Record<string, unknown>)[name]
  if (value === undefined || value === null || value === false) return
  const remedy = unsupported.find(([names]) => names.test(name.replace(/[._-]/g, '')))?.[1]
  if (remedy !== undefined) throw invalidRequest(`${prefix} ${name}: ${remedy}`, { field: name })
}

/** Like {@link checkOptions}, for calls that take a handler. @throws INVALID_REQUEST if the handler is missing */
export function checkRun(
  known: KnownOptions,
  handler: unknown,
  options: unknown,
  knownRetry: KnownOptions = retryOptions,
): void {
  if (typeof handler !== 'function')
    throw invalidRequest(`${known.call} expects a function, not ${typeName(handler)}`, {
      hint: `write ${known.call}(async record => { … })`,
    })
  checkOptions(known, options)
  const { retry } = options as { readonly retry?: unknown }
  if (retry !== undefined) checkOptions(knownRetry, retry)
}

/** @throws INVALID_REQUEST */
function checkChoice(
  call: string,
  name: string,
  value: unknown,
  allowed: readonly (string | boolean)[],
): void {
  if (value === undefined || value === null) return
  if (typeof value === 'object' || typeof value === 'function') return
  if (allowed.includes(value as string | boolean)) return
  const shown = allowed.map(each => JSON.stringify(each)).join(' or ')
  throw invalidRequest(`${call}: ${name} must be ${shown}, not ${JSON.stringify(value)}`, {
    field: name,
  })
}
