// A request to the registry: its parsed path and parameters, and what its handler works with.

import { invalidRequest } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { RegistryCall } from '../../../wire/registry.ts'
import { parseBoolParam, parseUintParam } from '../../gateway/query.ts'
import type { Caller } from '../../service/caller.ts'
import type { ReadContext } from '../../service/context.ts'
import type { Catalog } from './catalog.ts'
import { registryError, schemaNotFound, shown } from './errors.ts'
import { idMax } from './ids.ts'
import type { Writer } from './writer.ts'

/** With the rest of a row's key, it is within `rowKeyBytesMax`. */
export const subjectBytesMax = 500

export interface Registry {
  readonly context: Pick<ReadContext, 'broker' | 'schemas'>
  readonly catalog: Catalog
  readonly writer: Writer
}

export class RegistryRequest {
  readonly context: Registry['context']
  readonly catalog: Catalog
  readonly writer: Writer
  readonly caller: Caller
  readonly call: RegistryCall

  constructor({ context, catalog, writer }: Registry, caller: Caller, call: RegistryCall) {
    this.context = context
    this.catalog = catalog
    this.writer = writer
    this.caller = caller
    this.call = call
  }

  get subject(): string {
    return this.call.subject ?? ''
  }

  /** @throws INVALID_REQUEST */
  get version(): number | 'latest' {
    const { version = '' } = this.call
    if (version === 'latest' || version === '-1') return 'latest'
    if (/^\d+$/.test(version) && isInRange(Number(version))) return Number(version)
    throw registryError(
      'invalidVersion',
      `Invalid version '${shown(version)}': use 1 to ${idMax}, or latest`,
    )
  }

  /** The schema's id or GUID in the path. @throws UNKNOWN_SCHEMA */
  get schemaId(): number | string {
    const { schemaId: id = '', guid } = this.call
    if (guid !== undefined && isGuid(guid)) return guid.toLowerCase()
    if (/^\d+$/.test(id) && isInRange(Number(id))) return Number(id)
    throw schemaNotFound(shown(guid ?? id))
  }

  /** Python's client writes `True` and `False`. @throws INVALID_REQUEST */
  flag(name: string): boolean {
    return parseBoolParam(name, this.parameter(name)?.toLowerCase()) === true
  }

  /** Undefined also for -1, with which clients ask for the default. @throws INVALID_REQUEST */
  count(name: string): number | undefined {
    const text = this.parameter(name)
    return text === '-1' ? undefined : parseUintParam(name, text)
  }

  parameter(name: string): string | undefined {
    return this.call.parameters?.[name] || undefined
  }

  /** The body without its nulls. @throws INVALID_REQUEST if it has a field that would have no effect */
  body(known: readonly string[]): Frame {
    const entries = Object.entries(this.call.body ?? {}).filter(
      ([, value]) => value !== null && value !== undefined,
    )
    const [field] = entries.find(([name, value]) => !known.includes(name) && !isEmpty(value)) ?? []
    if (field === undefined) return Object.fromEntries(entries)
    const problem = `unknown field ${shown(field)}: this registry has no contexts, metadata or rules, and takes only`
    throw invalidRequest(`${problem} ${known.join(', ')}`, { field })
  }

  mayDescribe(subject: string): boolean {
    return this.caller.access?.mayDescribe('topic', topicOf(subject)) ?? true
  }
}

/** The topic whose permissions a subject has. */
export const topicOf = (subject: string): string => subject.replace(/(?<=.)-(key|value)$/, '')

/** @throws INVALID_REQUEST */
export function checkSubject(subject: string): void {
  const bytes = Buffer.byteLength(subject)
  const problem =
    ((bytes === 0 || bytes > subjectBytesMax) &&
      `it has ${bytes} bytes: use 1 to ${subjectBytesMax} (subjectBytesMax)`) ||
    (/[\p{Cc}\p{Cs}]/u.test(subject) && 'it has a control character') ||
    (/^:[.*]/.test(subject) && 'this registry has no contexts: remove the prefix')
  if (problem)
    throw registryError(
      'invalidSubject',
      `Invalid subject ${JSON.stringify(shown(subject))}: ${problem}`,
    )
}

/** Whether it can be an id or a version. */
export const isInRange = (value: unknown): value is number =>
  Number.isInteger(value) && (value as number) >= 1 && (value as number) <= idMax

export const isGuid = (value: unknown): value is string =>
  typeof value === 'string' && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(value)

/** Clients send the fields of features that they do not use as `false` or as empty objects. */
function isEmpty(value: unknown): boolean {
  return typeof value === 'object' ? Object.values(value ?? {}).every(isEmpty) : value === false
}
