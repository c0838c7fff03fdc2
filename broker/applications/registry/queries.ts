// The routes that only read. A caller sees the subjects that it may describe, and the schemas of those.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type SchemaBody, type SubjectVersion, schemasPerPage } from '../../../wire/registry.ts'
import { runCheck } from './candidate.ts'
import type { Use } from './catalog.ts'
import { schemaNotFound } from './errors.ts'
import type { RegistryRequest } from './request.ts'
import { isLive, keys, type Schema, type Version } from './rows.ts'

export const listingBytesMax = 8 << 20

export function listSubjects(request: RegistryRequest): Promise<readonly string[]> {
  const names = subjectsOf(request).map(([name, versions]) => {
    const isListed = request.flag('deletedOnly') ? !versions.some(isLive) : versions.length > 0
    return isListed && versions.length > 0 ? name : undefined
  })
  return page(request, names, name => name)
}

export function listSchemas(request: RegistryRequest): Promise<readonly object[]> {
  const uses = subjectsOf(request).flatMap(([subject, versions]) => [
    undefined,
    ...(request.flag('latestOnly') ? versions.slice(-1) : versions).map(version => ({
      subject,
      version,
    })),
  ])
  const describe = async ({ subject, version }: Use): Promise<object> => {
    const described = await describeVersion(request, subject, version)
    return request.flag('brief') ? { ...described, schema: '' } : described
  }
  return page(request, uses, describe, schemasPerPage)
}

export function listVersions(request: RegistryRequest): Promise<readonly number[]> {
  const isDeletedOnly = request.flag('deletedOnly')
  const versions = request.catalog.versions(
    request.subject,
    isDeletedOnly || request.flag('deleted'),
  )
  return page(
    request,
    versions.filter(each => !isDeletedOnly || !isLive(each)),
    ([number]) => number,
  )
}

export function getVersion(request: RegistryRequest): Promise<SubjectVersion> {
  const { catalog, subject, version } = request
  return describeVersion(
    request,
    subject,
    catalog.version(subject, version, request.flag('deleted')),
  )
}

export function listReferrers(request: RegistryRequest): Promise<readonly number[]> {
  const { catalog, subject, version } = request
  const [number] = catalog.version(subject, version, true)
  const ids = catalog
    .suffixes(keys.reference(subject, number))
    .map(Number)
    .map(id => (catalog.usesOf(id).some(use => isLive(use.version)) ? id : undefined))
  return page(request, ids, id => id)
}

export function getSchema(request: RegistryRequest): Promise<SchemaBody> {
  return describeSchema(request, visibleIds(request)[0] as number)
}

export function listIds(request: RegistryRequest): readonly object[] {
  return visibleIds(request).map(id => ({ context: '.', id }))
}

export function listSchemaSubjects(request: RegistryRequest): Promise<readonly string[]> {
  let last: string | undefined
  const names = listedUses(request).map(use =>
    use && use.subject !== last ? (last = use.subject) : undefined,
  )
  return page(request, names, name => name)
}

export function listSchemaVersions(request: RegistryRequest): Promise<readonly object[]> {
  return page(request, listedUses(request), ({ subject, version: [version] }) => ({
    subject,
    version,
  }))
}

export async function describeVersion(
  request: RegistryRequest,
  subject: string,
  version: Version,
): Promise<SubjectVersion> {
  const [number, id] = version
  const schema = await describeSchema(request, id)
  return { subject, version: number, id, ...schema, ...(!isLive(version) && { deleted: true }) }
}

async function describeSchema(
  request: RegistryRequest,
  id: number,
): Promise<SchemaBody & Pick<Schema, 'guid'>> {
  const { catalog } = request
  // One broken schema must not fail a listing.
  const stored =
    request.call.route === 'GET /schemas' ? catalog.schema(id) : catalog.intactSchema(id)
  if (stored === undefined) throw schemaNotFound(id)
  const { guid, references, type } = stored
  const schema =
    type === 'PROTOBUF' && request.parameter('format') === 'serialized'
      ? await runCheck<string>(request, {
          check: 'serializedDescriptor',
          source: catalog.sourceOf(stored),
        })
      : stored.text
  return {
    guid,
    ...(type !== 'AVRO' && { schemaType: type }),
    ...(references.length > 0 && { references }),
    schema,
  }
}

/** At least one. A schema that the caller may not see is not found either. @throws UNKNOWN_SCHEMA */
function visibleIds(request: RegistryRequest): readonly number[] {
  const { catalog, schemaId } = request
  const ids = catalog
    .idsOf(schemaId)
    .filter(id => catalog.usesOf(id).some(use => request.mayDescribe(use.subject)))
  if (ids.length === 0) throw schemaNotFound(schemaId)
  return ids
}

function listedUses(request: RegistryRequest): IteratorObject<Use | undefined> {
  const isListed = ({ subject, version }: Use): boolean =>
    request.mayDescribe(subject) && (request.flag('deleted') || isLive(version))
  return request.catalog
    .usesOf(visibleIds(request)[0] as number)
    .map(use => (isListed(use) ? use : undefined))
}

/** The subjects with the request's prefix, each with the versions that it lists. A hidden subject has none. */
function subjectsOf(
  request: RegistryRequest,
): IteratorObject<readonly [string, readonly Version[]]> {
  const { catalog } = request
  // `:*:` and `:.:` select all contexts and the default one.
  const prefix = (request.parameter('subjectPrefix') ?? '').replace(/^:[*.]:/, '')
  const includesDeleted = request.flag('deleted') || request.flag('deletedOnly')
  return catalog.suffixes(keys.subject(prefix.slice(0, 250))).map(suffix => {
    const name = prefix.slice(0, 250) + suffix
    const { versions } =
      name.startsWith(prefix) && request.mayDescribe(name)
        ? catalog.subject(name)
        : { versions: [] }
    return [name, versions.filter(each => includesDeleted || isLive(each))]
  })
}

/**
 * Applies `offset` and `limit`. An undefined item is left out; it lets a long scan yield to the event loop.
 * @throws LIMIT_EXCEEDED
 */
async function page<T, R>(
  request: RegistryRequest,
  items: Iterable<T | undefined>,
  describe: (item: T) => R | Promise<R>,
  defaultLimit = Infinity,
): Promise<readonly R[]> {
  const limit = request.count('limit') ?? defaultLimit
  let [skipped, bytes] = [request.count('offset') ?? 0, 0]
  const results: R[] = []
  for (const item of items) {
    if (results.length >= limit) break
    await yieldIfNeeded()
    if (item === undefined || skipped-- > 0) continue
    const result = await describe(item)
    bytes += JSON.stringify(result).length
    if (bytes > listingBytesMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `the list has more than ${listingBytesMax} bytes (listingBytesMax)`,
        { limit: listingBytesMax },
        { hint: `request it in pages, with offset and limit=${results.length}` },
      )
    results.push(result)
  }
  return results
}
