// Implements `logloom schema`, as calls of the registry's routes over the broker connection.

import { hasCode, LogloomError } from '../../../wire/errors.ts'
import { wireLimits } from '../../../wire/limits.ts'
import {
  callRegistry,
  compatibilityOf,
  listVersions,
  type SchemaReference,
  type SubjectVersion,
  setCompatibility,
} from '../../../wire/registry.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { Preview, PreviewSource } from '../../../wire/text/previews/preview.ts'
import { decodeText } from '../../../wire/text/text-input.ts'
import { withConnection } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printable, printableLine } from '../base/printable.ts'
import { formatTable } from '../base/table.ts'
import { type GuardOptions, guard } from '../preview/guard.ts'
import { readWhole } from '../produce/read-whole.ts'

interface RegisterOptions extends GuardOptions {
  readonly type?: string
  readonly reference?: readonly SchemaReference[]
  readonly normalize?: boolean
}

const ofVersion = '/subjects/{subject}/versions/{version}'

export function list(subject: string | undefined, o: GlobalOptions): Promise<void> {
  return withConnection(o.url, async connection => {
    // It fails for an unknown subject, which the listing would show as empty.
    if (subject !== undefined)
      await callRegistry(connection, {
        route: 'GET /subjects/{subject}/versions',
        subject,
        parameters: { deleted: 'true', limit: '0' },
      })
    const versions = (await listVersions(connection, subject)).map(each => ({
      ...each,
      schema: undefined,
      schemaType: each.schemaType ?? 'AVRO',
    }))
    const rows = versions.map(each => [
      each.subject,
      `${each.version}${each.deleted ? ' (deleted)' : ''}`,
      each.id,
      each.schemaType,
    ])
    await writeResult(
      o.format,
      { versions },
      formatTable(['SUBJECT', 'VERSION', 'ID', 'TYPE'], rows),
    )
  })
}

export function get(subject: string, version: number | undefined, o: GlobalOptions): Promise<void> {
  return withConnection(o.url, async connection => {
    const found = await callRegistry<SubjectVersion>(connection, {
      route: `GET ${ofVersion}`,
      subject,
      version: String(version ?? 'latest'),
      parameters: { deleted: String(version !== undefined) },
    })
    await writeResult(o.format, found, `${printable(found.schema.trimEnd())}\n`)
  })
}

/** @throws INVALID_SCHEMA, INCOMPATIBLE_SCHEMA */
export async function register(subject: string, file: string, o: RegisterOptions): Promise<void> {
  const bytes = await readWhole(
    file,
    wireLimits.frameBytesMax / 2,
    undefined,
    'register some of its types as references',
  )
  if (bytes === undefined) throw new LogloomError('INVALID_REQUEST', 'stdin was interrupted')
  const schema = decodeText(bytes, file === '-' ? 'stdin' : file)
  await withConnection(o.url, async connection => {
    const schemaType = o.type?.toUpperCase() ?? (await inferType(connection, subject, file))
    const body = { schema, schemaType, references: o.reference ?? [] }
    const call = { subject, body, parameters: { normalize: String(o.normalize === true) } }
    if (o.dryRun !== true) {
      const { id, guid, version } = await callRegistry<SubjectVersion>(connection, {
        ...call,
        route: 'POST /subjects/{subject}/versions',
      })
      return writeResult(
        o.format,
        { subject, version, id, guid },
        `registered ${printableLine(subject)} version=${version} id=${id}\n`,
      )
    }
    const { messages } = await callRegistry<{ messages: readonly string[] }>(connection, {
      ...call,
      route: 'POST /compatibility/subjects/{subject}/versions',
      parameters: { ...call.parameters, verbose: 'true' },
    })
    if (messages.length > 0)
      throw new LogloomError('INCOMPATIBLE_SCHEMA', messages.join(' '), { subject })
    return writeResult(
      o.format,
      { subject, dryRun: true },
      `compatible with ${printableLine(subject)}\ndry run: nothing was changed\n`,
    )
  })
}

/** A `.json` file may have an Avro schema or a JSON Schema. */
async function inferType(source: PreviewSource, subject: string, file: string): Promise<string> {
  if (/\.(avsc|proto)$/i.test(file)) return /\.avsc$/i.test(file) ? 'AVRO' : 'PROTOBUF'
  try {
    const latest = await callRegistry<SubjectVersion>(source, {
      route: `GET ${ofVersion}`,
      subject,
      version: 'latest',
    })
    return latest.schemaType ?? 'AVRO'
  } catch (error) {
    if (!hasCode(error, ['UNKNOWN_SCHEMA'])) throw error
    throw new UsageError(
      'schema register: the format is unknown',
      'add --type avro, json or protobuf',
    )
  }
}

export function compatibility(
  subject: string | undefined,
  o: GlobalOptions & { readonly set?: string },
): Promise<void> {
  return withConnection(o.url, async connection => {
    if (o.set !== undefined) await setCompatibility(connection, subject, o.set)
    const level = await compatibilityOf(connection, subject)
    await writeResult(o.format, { subject, compatibility: level }, `${level}\n`)
  })
}

export function remove(
  subject: string,
  version: number | undefined,
  o: GuardOptions & { readonly permanent?: boolean },
): Promise<void> {
  const permanent = o.permanent === true
  return withConnection(o.url, async connection => {
    const run = async (dryRun: boolean): Promise<readonly number[]> => {
      const target =
        version === undefined
          ? { route: 'DELETE /subjects/{subject}' }
          : { route: `DELETE ${ofVersion}`, version: String(version) }
      const parameters = { permanent: String(permanent), dryRun: String(dryRun) }
      return [
        await callRegistry<number | number[]>(connection, { ...target, subject, parameters }),
      ].flat()
    }
    const preview = async (): Promise<Preview> => {
      const versions = await run(true)
      const effect = permanent
        ? 'Their records can then not be decoded.'
        : 'Their records can still be decoded.'
      return {
        fields: { subject, versions, permanent },
        effects: [
          `This deletes ${pluralize(versions.length, 'version')} of subject ${subject}. ${effect}`,
        ],
        recovery: 'event',
      }
    }
    if (!(await guard(connection, o, { question: `Delete from ${subject}?`, preview }))) return
    const versions = await run(false)
    const verb = permanent ? 'removed' : 'soft-deleted'
    await writeResult(
      o.format,
      { subject, versions, permanent },
      `${verb} ${pluralize(versions.length, 'version')} of ${printableLine(subject)}\n`,
    )
  })
}
