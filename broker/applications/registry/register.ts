// Registers, imports and looks up the schema in a request's body, and tests its compatibility.

import { hasCode, LogloomError } from '../../../wire/errors.ts'
import type { SubjectVersion } from '../../../wire/registry.ts'
import { Candidate } from './candidate.ts'
import type { Catalog } from './catalog.ts'
import { registryError, rejectSchema, schemaNotFound, versionNotFound } from './errors.ts'
import { idMax, reserveId } from './ids.ts'
import { describeVersion } from './queries.ts'
import { isGuid, isInRange, type RegistryRequest, topicOf } from './request.ts'
import {
  fingerprintOf,
  indexKeysOf,
  isLive,
  keys,
  type SchemaContent,
  type Version,
  type Write,
} from './rows.ts'
import { requireWritable } from './settings.ts'
import type { Change } from './writer.ts'

/** A subject is one row. */
export const versionsMax = 10_000

/** The response has no text, because Confluent's Python client would use that in place of its own descriptor. */
export async function register(
  request: RegistryRequest,
): Promise<Pick<SubjectVersion, 'id' | 'guid' | 'version'>> {
  const candidate = new Candidate(request)
  const plan = async (): Promise<Change<Version>> => {
    const content = await candidate.canonical()
    return planImport(request, candidate, content) ?? planRegistration(request, candidate, content)
  }
  const [version, id] = await request.writer.change(plan)
  return { id, guid: request.catalog.intactSchema(id).guid, version }
}

export async function lookUp(request: RegistryRequest): Promise<SubjectVersion> {
  const { catalog, subject } = request
  const candidate = new Candidate(request)
  const versions = catalog.versions(subject, request.flag('deleted'))
  const ids = catalog.idsOfContent(await candidate.canonical())
  const found = versions.findLast(([, id]) => ids.includes(id))
  if (found === undefined) throw schemaNotFound()
  return describeVersion(request, subject, found)
}

/** Tests against the version in the path, or else as a registration would. */
export async function testCompatibility(request: RegistryRequest): Promise<object> {
  const { call, catalog, subject } = request
  const isVerbose = request.flag('verbose')
  const candidate = new Candidate(request)
  const live = catalog.subject(subject).versions.filter(isLive)
  const number = call.version === undefined ? undefined : request.version
  const earlier =
    number === 'latest' ? live.slice(-1) : live.filter(([each]) => each === (number ?? each))
  if (typeof number === 'number' && earlier.length === 0) throw versionNotFound(number)
  const messages = await candidate
    .canonical()
    .then(content =>
      candidate.incompatibilities(content, catalog.settings(subject).compatibility, earlier),
    )
    .catch((error: unknown) => {
      if (isVerbose && hasCode(error, ['INVALID_SCHEMA'])) return [error.message]
      throw error
    })
  return { is_compatible: messages.length === 0, ...(isVerbose && { messages }) }
}

async function planRegistration(
  request: RegistryRequest,
  candidate: Candidate,
  content: SchemaContent,
): Promise<Change<Version>> {
  const { caller, catalog, subject } = request
  const { versions } = catalog.subject(subject)
  const live = versions.filter(isLive)
  const ids = catalog.idsOfContent(content)
  const existing = live.findLast(([, id]) => ids.includes(id))
  if (existing !== undefined) return { result: existing, writes: [] }
  // A new version would get an end user's records past the topic's validation, and could block the owner's next one.
  if (caller.principal.subject !== undefined)
    caller.access?.require('topic', topicOf(subject), 'alter')
  requireWritable(catalog, subject)
  const { compatibility, mode } = catalog.settings(subject)
  if (mode === 'IMPORT')
    throw registryError(
      'notPermitted',
      `Subject ${subject} is in IMPORT mode: give the schema's id, or set READWRITE`,
    )
  const number = (versions.at(-1)?.[0] ?? 0) + 1
  if (isInRange(candidate.body['version']) && candidate.body['version'] !== number)
    rejectSchema(`the next version of subject ${subject} is ${number}`)
  for (const reference of content.references)
    if (!isLive(catalog.version(reference.subject, reference.version, true)))
      rejectSchema(`version ${reference.version} of its reference ${reference.subject} is deleted`)
  const reasons = await candidate.incompatibilities(content, compatibility, live)
  if (reasons.length > 0)
    throw registryError(
      'incompatible',
      `The schema is incompatible with subject ${subject}, whose level is ${compatibility}. ${reasons.join(' ')}`,
    )
  const [known] = ids
  if (known !== undefined) return withVersion(request, [number, known, 0], [])
  const { id, write } = reserveId(request.context.broker, catalog)
  return withVersion(request, [number, id, 0], [write, ...schemaWrites(catalog, id, content)])
}

/** Keeps the id, version and GUID of another registry, and tests no compatibility. Undefined if it is no import. */
function planImport(
  request: RegistryRequest,
  { body }: Candidate,
  content: SchemaContent,
): Change<Version> | undefined {
  const { caller, catalog, subject } = request
  const { id, guid, version: given = 0 } = body
  if (id === undefined || id === -1 || id === 0) return undefined
  if (
    !isInRange(id) ||
    (guid !== undefined && !isGuid(guid)) ||
    !(isInRange(given) || given === 0 || given === -1)
  )
    rejectSchema(`an id and a version must be 1 to ${idMax}, and a guid a UUID`)
  const { versions } = catalog.subject(subject)
  const isStored = catalog.schema(id) !== undefined
  if (isStored && !catalog.idsOfContent(content).includes(id))
    throw registryError('notPermitted', `Schema id ${id} already belongs to another schema`)
  const existing = versions.findLast(each =>
    isInRange(given) ? each[0] === given : each[1] === id,
  )
  if (existing !== undefined && existing[1] !== id)
    throw registryError(
      'notPermitted',
      `Version ${given} of subject ${subject} already has the id ${existing[1]}`,
    )
  const isDeleted = body['deleted'] === true ? 1 : 0
  if (existing?.[2] === isDeleted) return { result: existing, writes: [] }
  // Ids are shared by all subjects.
  caller.access?.requireCluster('alter')
  requireWritable(catalog, subject)
  if (catalog.settings(subject).mode !== 'IMPORT' && !request.flag('force'))
    throw registryError(
      'notPermitted',
      `Subject ${subject} is not in IMPORT mode: set that mode, or leave out the id`,
    )
  const number = isInRange(given) ? given : (existing?.[0] ?? (versions.at(-1)?.[0] ?? 0) + 1)
  const writes = isStored
    ? []
    : [
        reserveId(request.context.broker, catalog, id).write,
        ...schemaWrites(catalog, id, content, guid?.toLowerCase()),
      ]
  return withVersion(request, [number, id, isDeleted], writes)
}

function schemaWrites(
  catalog: Catalog,
  id: number,
  content: SchemaContent,
  guid = fingerprintOf(content),
): readonly Write[] {
  const schema = { ...content, guid, referencesHash: catalog.hashReferences(content) }
  return [[keys.schema(id), schema], ...indexKeysOf(id, schema).map((key): Write => [key, {}])]
}

/** @throws LIMIT_EXCEEDED */
function withVersion(
  { catalog, subject }: RegistryRequest,
  added: Version,
  writes: readonly Write[],
): Change<Version> {
  const row = catalog.subject(subject)
  const others = row.versions.filter(([number]) => number !== added[0])
  if (others.length >= versionsMax || added[0] > idMax)
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `subject ${subject} has ${others.length} versions, the limit is ${versionsMax} (versionsMax)`,
      { limit: versionsMax },
      { hint: 'delete unused versions permanently' },
    )
  const versions = [...others, added].sort(([a], [b]) => a - b)
  return {
    result: added,
    writes: [
      ...writes,
      [keys.use(added[1], subject), {}],
      [keys.subject(subject), { ...row, versions }],
    ],
  }
}
