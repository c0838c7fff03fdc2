// `logloom import http://REGISTRY`: copies another schema registry with its ids, GUIDs, versions and compatibility
// levels (docs/develop/registry.md).
//
// Guarantees: the source is only read. Each version is one transaction, and a second run copies only what is missing.
// A version that cannot be copied is named, does not stop the others, and fails the command.

import { readFile } from 'node:fs/promises'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import {
  callRegistry,
  compatibilityOf,
  listVersions,
  type SubjectVersion,
  setCompatibility,
} from '../../../wire/registry.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { PreviewSource } from '../../../wire/text/previews/preview.ts'
import { decodeText } from '../../../wire/text/text-input.ts'
import { RegistryClient, RegistryError } from '../../core/schemas/registry-client.ts'
import { withConnection } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { printableLine } from '../base/printable.ts'
import { type GuardOptions, writeOutcome } from '../preview/guard.ts'

export interface RegistryImportFlags extends GuardOptions {
  readonly registryAuthFile?: string
}

interface SourceVersion extends SubjectVersion {
  readonly metadata?: unknown
  readonly ruleSet?: unknown
}

interface SourceConfig {
  readonly compatibilityLevel?: string
  readonly normalize?: boolean
}

/** The errors that concern only one version. */
const rejections = ['INVALID_SCHEMA', 'INVALID_REQUEST', 'LIMIT_EXCEEDED'] as const

export async function importRegistry(address: string, o: RegistryImportFlags): Promise<void> {
  const source = new RegistryClient(await sourceUrl(address, o))
  try {
    await withConnection(o.url, async connection => {
      const copy = new RegistryCopy(source, connection, o)
      await copy.run()
      const { subjects, copied: versions, failed } = copy
      const counts = `${pluralize(versions, 'version')} of ${pluralize(subjects, 'subject')}`
      await writeOutcome(o, { subjects, versions, failed }, `imported ${counts}\n`)
      if (failed > 0)
        throw new LogloomError(
          'INVALID_SCHEMA',
          `${pluralize(failed, 'version')} could not be imported`,
          { failed },
          { hint: 'see the warnings; the command can be repeated' },
        )
    })
  } catch (error) {
    if (!(error instanceof RegistryError)) throw error
    throw new LogloomError(
      'INVALID_REQUEST',
      `cannot read the source: ${error.message}`,
      {},
      { cause: error, hint: 'check the URL, and repeat the command' },
    )
  } finally {
    source.close()
  }
}

async function sourceUrl(
  address: string,
  { registryAuthFile: file }: RegistryImportFlags,
): Promise<string> {
  const url = URL.parse(address)
  if (url === null || url.search !== '')
    throw new UsageError('the source is not a URL without a query')
  if (file === undefined) return url.href
  const bytes = await readFile(file).catch((error: Error) => {
    throw new UsageError(`--registry-auth-file: ${error.message}`)
  })
  const [, user, password] = /^([^:]*):(.*)$/.exec(decodeText(bytes, file).trim()) ?? []
  if (user === undefined || password === undefined)
    throw new UsageError('--registry-auth-file: the file must have one line, USER:PASSWORD')
  url.username = encodeURIComponent(user)
  url.password = encodeURIComponent(password)
  return url.href
}

class RegistryCopy {
  subjects = 0
  copied = 0
  failed = 0
  private readonly source: RegistryClient
  private readonly target: PreviewSource
  private readonly options: RegistryImportFlags
  private readonly visited = new Set<string>()

  constructor(source: RegistryClient, target: PreviewSource, options: RegistryImportFlags) {
    this.source = source
    this.target = target
    this.options = options
  }

  async run(): Promise<void> {
    const { options, source, target } = this
    const subjects = await source.fetchJson('/subjects?deleted=true')
    if (!Array.isArray(subjects))
      throw new RegistryError('it does not list subjects, so it may not be a schema registry')
    const defaults = ((await source.fetchJson('/config')) ?? {}) as SourceConfig
    const level = defaults.compatibilityLevel
    // The subjects that are already here keep their level.
    if (level !== undefined && options.dryRun !== true && (await listVersions(target)).length === 0)
      await setCompatibility(target, undefined, level)
    const inherited = {
      compatibilityLevel: level === (await compatibilityOf(target)) ? undefined : level,
      normalize: defaults.normalize || undefined,
    }
    for (const subject of subjects as readonly string[]) {
      const failedBefore = this.failed
      for (const version of await this.versionsOf(subject)) await this.copyVersion(subject, version)
      const own = ((await source.fetchJson(`/config/${encodeURIComponent(subject)}`)) ??
        {}) as SourceConfig
      const body = {
        compatibility: own.compatibilityLevel ?? inherited.compatibilityLevel,
        normalize: own.normalize ?? inherited.normalize,
      }
      if (
        (body.compatibility ?? body.normalize) !== undefined &&
        options.dryRun !== true &&
        this.failed === failedBefore
      )
        await callRegistry(target, { route: 'PUT /config/{subject}', subject, body })
      this.subjects++
    }
  }

  /** Copies its references first. */
  private async copyVersion(subject: string, version: number): Promise<void> {
    const name = `version ${version} of ${subject}`
    if (this.visited.has(name)) return
    this.visited.add(name)
    const path = `/subjects/${encodeURIComponent(subject)}/versions/${version}`
    const live = await this.source.fetchJson(path)
    const found = (live ?? (await this.source.fetchJson(`${path}?deleted=true`))) as
      | SourceVersion
      | undefined
    if (found === undefined) return this.warn(`${name} is not in the source`)
    const { schema, schemaType, references, id, guid, metadata, ruleSet } = found
    for (const each of references ?? []) await this.copyVersion(each.subject, each.version)
    if (metadata ?? ruleSet) this.warn(`${name} has metadata or rules, which are left out`)
    const body = { schema, schemaType, references, id, guid, version, deleted: live === undefined }
    try {
      if (this.options.dryRun !== true)
        await callRegistry(this.target, {
          route: 'POST /subjects/{subject}/versions',
          subject,
          parameters: { force: 'true' },
          body,
        })
      this.copied++
    } catch (error) {
      if (!hasCode(error, rejections)) throw error
      this.failed++
      this.warn(`${name}, with the id ${id}, is not imported: ${error.message}`)
    }
  }

  private async versionsOf(subject: string): Promise<readonly number[]> {
    const versions = await this.source.fetchJson(
      `/subjects/${encodeURIComponent(subject)}/versions?deleted=true`,
    )
    return Array.isArray(versions) ? versions : []
  }

  private warn(text: string): void {
    warn(printableLine(text), this.options.format)
  }
}
