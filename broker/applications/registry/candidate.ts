// A schema in a request, and the questions about it that only the decoder's process may answer. Each answer is
// remembered, because a transaction asks again after a conflict.

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  type CompatibilityLevel,
  type SchemaReference,
  schemaTypes,
} from '../../../wire/registry.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { schemaReferencesMax } from '../../core/schemas/registry-client.ts'
import type { SchemaCheck } from '../../core/schemas/worker/messages.ts'
import { registryError, rejectSchema, shown } from './errors.ts'
import { checkSubject, isInRange, type RegistryRequest, topicOf } from './request.ts'
import { isLive, keys, type SchemaContent, type Version } from './rows.ts'

/** A schema is one row, which also has its GUID and the hash of its references. */
export const registeredBytesMax = tableLimits.rowValueBytesMax - 144
/** Clients post back what they have read, with these fields. */
const schemaFields = [
  'schema',
  'schemaType',
  'references',
  'subject',
  'id',
  'guid',
  'version',
  'deleted',
  'ts',
]

export class Candidate {
  readonly body: Frame
  private readonly request: RegistryRequest
  private readonly given: SchemaContent
  private readonly answers = new Map<string, Promise<unknown>>()

  /** @throws INVALID_SCHEMA, INVALID_REQUEST, LIMIT_EXCEEDED, AUTHORIZATION_FAILED */
  constructor(request: RegistryRequest) {
    this.request = request
    this.body = request.body(schemaFields)
    const content = parseContent(this.body)
    const references = content.references.map(({ name, subject, version }) => {
      request.caller.access?.require('topic', topicOf(subject), 'describe')
      const latest = version === -1 && request.catalog.subject(subject).versions.findLast(isLive)
      return { name, subject, version: latest ? latest[0] : version }
    })
    this.given = { ...content, references }
  }

  /** The schema as it would be stored. @throws INVALID_SCHEMA, LIMIT_EXCEEDED */
  async canonical(): Promise<SchemaContent> {
    const { given, request } = this
    const { catalog } = request
    const normalize = request.flag('normalize') || catalog.settings(request.subject).normalize
    if (!normalize && catalog.idsOfContent(given).length > 0) return given
    // A schema that is too large even without whitespace and comments need not be parsed.
    const ignored = given.type === 'PROTOBUF' ? /\s+|\/\/.*|\/\*[^]*?(\*\/|$)/g : /\s+/g
    checkSize({ ...given, text: given.text.replaceAll(ignored, '') })
    const source = catalog.sourceOf(given)
    const text = await this.remember<string>(String(normalize), () => ({
      check: 'canonicalText',
      source,
      normalize,
      isNew: false,
    }))
    const references = normalize
      ? given.references.toSorted((a, b) => (a.name < b.name ? -1 : 1))
      : given.references
    return checkSize({ type: given.type, text, references })
  }

  /** The reasons why `content` cannot follow `earlier` at a level; empty if it can. @throws INVALID_SCHEMA */
  async incompatibilities(
    content: SchemaContent,
    level: CompatibilityLevel,
    earlier: readonly Version[],
  ): Promise<readonly string[]> {
    const { catalog } = this.request
    const source = catalog.sourceOf(content)
    if (content.type === 'AVRO' && catalog.idsOfContent(content).length === 0)
      await this.remember('new', () => ({
        check: 'canonicalText',
        source,
        normalize: false,
        isNew: true,
      }))
    if (level === 'NONE') return []
    for (const [version, id] of (level.endsWith('TRANSITIVE')
      ? earlier
      : earlier.slice(-1)
    ).toReversed()) {
      const old = catalog.schema(id)
      if (old === undefined) continue
      if (old.type !== content.type)
        return [`Version ${version} is ${old.type}, and the new schema is ${content.type}.`]
      const compare = async (
        direction: 'BACKWARD' | 'FORWARD',
        intro: string,
      ): Promise<readonly string[]> => {
        if (!level.startsWith(direction) && !level.startsWith('FULL')) return []
        const reasons = await this.remember<string[]>(
          `${direction} ${catalog.revisionOf(keys.schema(id))}`,
          () => {
            const other = catalog.sourceOf(old)
            const [reader, writer] = direction === 'BACKWARD' ? [source, other] : [other, source]
            return { check: 'incompatibilities', reader, writer }
          },
        )
        return reasons.map(reason => `${intro}: ${reason}`)
      }
      const reasons = [
        ...(await compare('BACKWARD', `The new schema cannot read the data of version ${version}`)),
        ...(await compare('FORWARD', `Version ${version} cannot read the data of the new schema`)),
      ]
      if (reasons.length > 0) return reasons
    }
    return []
  }

  private remember<T>(key: string, check: () => SchemaCheck): Promise<T> {
    return this.answers.getOrInsertComputed(key, () =>
      runCheck(this.request, check()),
    ) as Promise<T>
  }
}

/** @throws INVALID_SCHEMA; CONNECTION_CLOSED, so that a client which has left causes no further checks */
export async function runCheck<T>(
  { caller, context }: RegistryRequest,
  check: SchemaCheck,
): Promise<T> {
  if (caller.isClosing) throw new LogloomError('CONNECTION_CLOSED', 'the connection is closing')
  const result = await context.schemas.process.check(caller.principal.name, check)
  if (typeof result === 'string') return JSON.parse(result) as T
  return rejectSchema((result as { readonly error: string }).error)
}

function parseContent({
  schema: text,
  schemaType = 'AVRO',
  references = [],
}: Frame): SchemaContent {
  const type = schemaTypes.find(each => each === schemaType)
  if (type === undefined)
    rejectSchema(`schemaType ${shown(schemaType)}: use ${schemaTypes.join(', ')}`)
  if (typeof text !== 'string' || text.trim() === '')
    rejectSchema('the field schema must have its text as a string')
  if (!Array.isArray(references) || references.length > schemaReferencesMax)
    rejectSchema(
      `references must be a list of at most ${schemaReferencesMax} (schemaReferencesMax)`,
    )
  // Editors on Windows save a byte order mark.
  return { type, text: text.replace(/^\uFEFF/, ''), references: references.map(parseReference) }
}

function parseReference(item: unknown): SchemaReference {
  const { name, subject, version } = (item ?? {}) as Frame
  if (
    typeof name !== 'string' ||
    name === '' ||
    typeof subject !== 'string' ||
    (!isInRange(version) && version !== -1)
  )
    rejectSchema(
      'each reference needs a name, a subject, and the number of a version, or -1 for the latest',
    )
  checkSubject(subject)
  return { name, subject, version }
}

function checkSize(content: SchemaContent): SchemaContent {
  const bytes = Buffer.byteLength(JSON.stringify(content))
  if (bytes <= registeredBytesMax) return content
  const problem = `The schema has ${bytes} bytes, the limit is ${registeredBytesMax} (registeredBytesMax)`
  throw registryError('schemaTooLarge', `${problem}: register some of its types as references`)
}
