// Deletes versions. A soft deletion hides them, but their records can still be decoded. A permanent one must follow a
// soft one, and also removes each schema that no other version has. Both are events that `logloom history` can undo.

import { tableLimits } from '../../../wire/tables.ts'
import { eventBy, requestIdOf } from '../../service/undo/event-note.ts'
import type { Catalog, Use } from './catalog.ts'
import { registryError } from './errors.ts'
import type { RegistryRequest } from './request.ts'
import { indexKeysOf, isLive, keys, type Version, type Write } from './rows.ts'
import { requireWritable } from './settings.ts'
import type { Change } from './writer.ts'

/** With the rows of one more version, they fit into a commit. */
const writesMax = tableLimits.commitWritesMax / 2

/** @returns the numbers of the deleted versions */
export function deleteSubject(request: RegistryRequest): Promise<readonly number[]> {
  const { catalog, subject } = request
  const isPermanent = request.flag('permanent')
  const all = catalog.versions(subject, true)
  const live = all.filter(isLive)
  if (isPermanent && live.length > 0)
    throw registryError('subjectNotSoftDeleted', `Subject '${subject}' must be soft-deleted first`)
  if (!isPermanent && live.length === 0)
    throw registryError(
      'subjectSoftDeleted',
      `Subject '${subject}' is soft-deleted: set permanent=true to remove it`,
    )
  return deleteVersions(request, isPermanent ? all : live)
}

/** @returns the version's number */
export async function deleteVersion(request: RegistryRequest): Promise<number> {
  const { catalog, subject, version: given } = request
  const isPermanent = request.flag('permanent')
  const version = catalog.version(subject, given, isPermanent || given !== 'latest')
  const name = `Version ${version[0]} of subject '${subject}'`
  if (isPermanent && isLive(version))
    throw registryError('versionNotSoftDeleted', `${name} must be soft-deleted first`)
  if (!isPermanent && !isLive(version))
    throw registryError(
      'versionSoftDeleted',
      `${name} is soft-deleted: set permanent=true to remove it`,
    )
  await deleteVersions(request, [version])
  return version[0]
}

/** A permanent deletion of many versions takes several commits, the newest versions first. */
async function deleteVersions(
  request: RegistryRequest,
  versions: readonly Version[],
): Promise<readonly number[]> {
  const { caller, context, writer } = request
  const isDryRun = request.flag('dryRun')
  const event = eventBy(caller, 'rewriteRows', requestIdOf(context.broker))
  const numbers = versions.map(([number]) => number)
  const plan = (): Change<boolean> => planDeletion(request, new Set(numbers))
  for (let isDone = false; !isDone; )
    isDone = (await writer.change(plan, { isDryRun, event })) || isDryRun
  return numbers
}

/** Its result is whether all are then deleted. */
function planDeletion(request: RegistryRequest, numbers: ReadonlySet<number>): Change<boolean> {
  const { catalog, subject } = request
  const isPermanent = request.flag('permanent')
  const row = catalog.subject(subject)
  const pending = row.versions.filter(each => numbers.has(each[0]) && isLive(each) !== isPermanent)
  if (pending.length === 0) return { result: true, writes: [] }
  requireWritable(catalog, subject)
  requireUnreferenced(catalog, subject, numbers, isPermanent)
  const writes: Write[] = []
  let { versions } = row
  if (isPermanent)
    while (pending.length > 0 && writes.length < writesMax) {
      const removed = pending.pop() as Version
      versions = versions.filter(each => each !== removed)
      if (!versions.some(([, id]) => id === removed[1]))
        writes.push(...removalsOf(catalog, subject, removed[1]))
    }
  else versions = versions.map(each => (numbers.has(each[0]) ? [each[0], each[1], 1] : each))
  // As in Confluent's registry, a subject's settings end with its last live version.
  const next = isPermanent || versions.some(isLive) ? { ...row, versions } : { versions }
  const isEmpty = versions.length === 0 && Object.keys(next).length === 1
  return {
    result: !isPermanent || pending.length === 0,
    writes: [...writes, [keys.subject(subject), isEmpty ? undefined : next]],
  }
}

/** A reference from a version that is deleted too does not count. */
function requireUnreferenced(
  catalog: Catalog,
  subject: string,
  numbers: ReadonlySet<number>,
  isPermanent: boolean,
): void {
  const counts = ({ subject: other, version }: Use): boolean =>
    (isPermanent || isLive(version)) && !(other === subject && numbers.has(version[0]))
  for (const suffix of catalog.suffixes(keys.reference(subject))) {
    const [number = 0, id = 0] = suffix.split('\0').map(Number)
    if (numbers.has(number) && catalog.usesOf(id).some(counts))
      throw registryError(
        'isReferenced',
        `Schema ${id} references version ${number} of subject '${subject}': delete its versions first`,
      )
  }
}

/** The rows that go once the subject has no version with this id. */
function removalsOf(catalog: Catalog, subject: string, id: number): readonly Write[] {
  const schema = catalog.usesOf(id, subject).next().done && catalog.schema(id)
  const own = schema ? [keys.schema(id), ...indexKeysOf(id, schema)] : []
  return [keys.use(id, subject), ...own].map(key => [key, undefined])
}
