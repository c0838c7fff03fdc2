// Checks the options of SDK calls. An unknown option, a value that is not among the allowed ones and a selector without
// a value are errors, because the call would otherwise do something else than it was asked to.
//
// Each table of options is declared next to its type, and the compiler verifies that it names every key.

import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import { type Aliases, nearestName } from '../../wire/text/did-you-mean.ts'
import { classTag, formatValue, typeName } from './values.ts'

/** The options that a call accepts. */
export interface KnownOptions<T = Record<string, unknown>> {
  readonly call: string
  /** Every option's name, with its values if it is enumerated. A list of strings also admits functions and objects. */
  readonly names: Readonly<Record<keyof T, true | readonly (string | boolean)[]>>
  /** Options that restrict the call. Each must be omitted or have a value, since a missing user id would lift it. */
  readonly selectors?: readonly string[]
  /** The lowercase names that other libraries use for these options. */
  readonly aliases?: Aliases
  /** Options that the call lacks, and whose remedy is more than another name. */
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
export const trueOrFalse = [true, false]

/** The table of a call whose only option is `signal`. */
export const signalOnly = (call: string): KnownOptions => ({ call, names: { signal: true } })

/** The option of each call that deletes something. */
export interface DryRunOption {
  /** Changes nothing, and returns what the call would return now. It needs the permission to describe or read. */
  readonly dryRun?: boolean | undefined
}

/** A call that serves as the callback of `map` gets an index in place of its options. */
export type DryRunOrIndex = DryRunOption | number

/** Checks the options of a call whose only one is `dryRun`, and returns that. @throws INVALID_REQUEST */
export function isDryRun(call: string, options: DryRunOrIndex): boolean {
  if (typeof options === 'number') return false
  checkOptions({ call, names: { dryRun: trueOrFalse } }, options)
  return options.dryRun === true
}

/** For a call without options, which must not ignore one such as `dryRun`. @throws INVALID_REQUEST */
export function rejectOptions(call: string, extra: unknown): void {
  if (classTag(extra) === 'Object') checkOptions({ call, names: {} }, extra)
}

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

/** @throws INVALID_REQUEST for anything but an object, an unknown option, an invalid choice or an empty selector */
export function checkOptions(known: KnownOptions, options: unknown): void {
  const { call, names, selectors } = known
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw invalidRequest(`${call}: options must be an object, not ${typeName(options)}`)
  for (const name in options) {
    if (!Object.hasOwn(names, name)) throw unknownName(known, 'option', name)
    const value = (options as Record<string, unknown>)[name]
    const allowed = names[name]
    if (selectors?.includes(name)) checkSelector(call, name, value)
    if (typeof allowed === 'object') checkChoice(call, name, value, allowed)
  }
}

/** For a selector that the caller has passed. @throws INVALID_REQUEST if it is undefined or null */
export function checkSelector(call: string, name: string, value: unknown): void {
  if (value !== undefined && value !== null) return
  throw invalidRequest(`${call}: ${name} is ${value}: pass a value, or omit it`, { field: name })
}

/** The error for a name that `known` lacks, with the best remedy. */
export function unknownName(
  { call, names, aliases, unsupported = [] }: KnownOptions,
  kind: 'option' | 'field',
  name: string,
): LogloomError {
  const known = Object.keys(names)
  const plain = name.replace(/[._-]/g, '')
  const remedy =
    [...unsupported, idempotencyKeys].find(([pattern]) => pattern.test(plain))?.[1] ??
    `use ${nearestName(name, known, aliases) ?? (known.join(', ') || 'no options')}`
  return invalidRequest(`${call} has no ${kind} ${name}: ${remedy}`, { field: name })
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
  const isFlag = typeof allowed[0] === 'boolean'
  if (!isFlag && (typeof value === 'object' || typeof value === 'function')) return
  if (allowed.includes(value as string | boolean)) return
  const shown = allowed.map(each => JSON.stringify(each)).join(' or ')
  throw invalidRequest(`${call}: ${name} must be ${shown}, not ${formatValue(value)}`, {
    field: name,
  })
}
