// Reads schemas, with all that they reference, from the REST API of a Confluent-compatible schema registry.
//
// Guarantees: requests go only to the configured URL, are bounded in time and size, and follow no redirects. Errors
// contain neither the URL nor text from the registry, because clients see them.

import { unescape } from 'node:querystring'
import { linkSignals } from '../../../wire/async/abortable.ts'
import type { SchemaType } from '../../../wire/schemas.ts'

export interface SchemaSource {
  readonly type: SchemaType
  /** The referenced schemas, each after those that it references, and finally the schema itself. */
  readonly files: readonly { readonly name: string; readonly text: string }[]
}

/** A schema's position in the registry. */
export interface SchemaVersions {
  /** Undefined if the registry does not tell it for a GUID. */
  readonly id: number | undefined
  /** By subject. */
  readonly versions: ReadonlyMap<string, number>
}

export class RegistryError extends Error {
  /** The HTTP status; undefined if no response arrived. */
  readonly status: number | undefined

  constructor(message: string, status?: number) {
    super(message)
    this.status = status
  }
}

interface SchemaResponse {
  readonly schema: string
  readonly subject?: string | null
  readonly schemaType?: string | null
  readonly references?: readonly Reference[] | null
}

type ListItem = Partial<Record<'id' | 'context' | 'subject' | 'version', unknown>> | null

interface Reference {
  readonly name: string
  readonly subject: string
  readonly version: number
}

/** The limits that a schema shares with its references. */
interface Budget {
  readonly signal: AbortSignal
  bytes: number
}

const registryTimeoutMs = 5000
export const schemaBytesMax = 4 << 20
export const schemaReferencesMax = 200
const unsupportedStatuses = [400, 403, 404, 405, 422, 501]

export class RegistryClient {
  private readonly base: string
  private readonly headers: Record<string, string> = {
    accept: 'application/vnd.schemaregistry.v1+json, application/json',
  }
  private readonly closed = new AbortController()

  constructor(url: string) {
    const { origin, pathname, username, password } = new URL(url)
    this.base = origin + pathname.replace(/\/+$/, '')
    if (username === '' && password === '') return
    const credentials = Buffer.from(unescape(`${username}:${password}`))
    this.headers['authorization'] = `Basic ${credentials.toString('base64')}`
  }

  /**
   * Fetches a schema by its id or GUID. An id is unique only within a context, which the registry finds by `subject`.
   * @throws RegistryError
   */
  fetchSchema(id: number | string, subject: string): Promise<SchemaSource> {
    return this.withBudget(budget => this.resolve(id, subject, budget))
  }

  /** Has no versions if the registry does not offer them. @throws RegistryError */
  fetchVersions(id: number | string, subject: string): Promise<SchemaVersions> {
    return this.withBudget(budget => this.getVersions(id, subject, budget))
  }

  /** Any other route, for an import. Undefined if the response is 404. @throws RegistryError */
  fetchJson(path: string): Promise<unknown> {
    return this.withBudget(async budget => {
      try {
        const body = parseJson(await this.get(path, budget))
        if (body === undefined)
          throw unusable('the response is not JSON: check the path in the URL')
        return body
      } catch (error) {
        if (error instanceof RegistryError && error.status === 404) return undefined
        throw error
      }
    })
  }

  close(): void {
    this.closed.abort()
  }

  private async withBudget<T>(work: (budget: Budget) => Promise<T>): Promise<T> {
    const timeout = AbortSignal.timeout(registryTimeoutMs)
    const { signal, release } = linkSignals(timeout, this.closed.signal)
    try {
      return await work({ signal, bytes: schemaBytesMax })
    } catch (error) {
      if (error instanceof RegistryError) throw error
      if (timeout.aborted)
        throw new RegistryError(`the registry did not respond within ${registryTimeoutMs} ms`)
      const code = (error as { cause?: { code?: string } }).cause?.code ?? 'connection failed'
      throw new RegistryError(`the registry is unreachable (${code})`)
    } finally {
      release()
    }
  }

  private async resolve(
    id: number | string,
    subject: string,
    budget: Budget,
  ): Promise<SchemaSource> {
    const root = await this.getRoot(id, subject, budget)
    const type = root.schemaType ?? 'AVRO'
    // Serializers validate JSON, so its references are not needed.
    if (type === 'JSON') return { type, files: [{ name: '', text: root.schema }] }
    if (type !== 'AVRO' && type !== 'PROTOBUF') throw unusable('its type is not supported')
    const files: { name: string; text: string }[] = []
    const seen = new Set<string>()
    const add = async (
      name: string,
      { schema, references }: SchemaResponse,
      parent: string,
    ): Promise<void> => {
      for (const reference of references ?? []) {
        if (seen.has(reference.name)) continue
        if (seen.add(reference.name).size > schemaReferencesMax)
          throw unusable(`it has more than ${schemaReferencesMax} references (schemaReferencesMax)`)
        const context = contextOf(reference.subject) === '' ? contextOf(parent) : ''
        const qualified = { ...reference, subject: context + reference.subject }
        await add(reference.name, await this.getReference(qualified, budget), qualified.subject)
      }
      files.push({ name, text: schema })
    }
    // Only newer registries name the schema's subject, and with it the context of its references.
    const [parent = ''] =
      typeof root.subject === 'string' || !root.references?.length
        ? [root.subject ?? '']
        : (await this.getVersions(id, subject, budget)).versions.keys()
    await add('', root, parent)
    return { type, files }
  }

  private async getRoot(
    id: number | string,
    subject: string,
    budget: Budget,
  ): Promise<SchemaResponse> {
    if (typeof id === 'string') return this.getSchema(`/schemas/guids/${id}`, budget)
    try {
      return await this.getSchema(
        `/schemas/ids/${id}?subject=${encodeURIComponent(subject)}`,
        budget,
      )
    } catch (error) {
      if (!(error instanceof RegistryError) || (error.status !== 403 && error.status !== 404))
        throw error
      // With another subject name strategy, the topic's subject may be missing or forbidden.
      return this.getSchema(`/schemas/ids/${id}`, budget)
    }
  }

  private async getVersions(
    id: number | string,
    subject: string,
    budget: Budget,
  ): Promise<SchemaVersions> {
    if (typeof id === 'string') {
      const [found] = await this.getList(`/schemas/guids/${id}/ids`, budget)
      if (!Number.isInteger(found?.id)) return { id: undefined, versions: new Map() }
      const context = typeof found?.context === 'string' ? found.context : '.'
      return this.getVersions(
        found?.id as number,
        context === '.' ? subject : `:${context}:`,
        budget,
      )
    }
    const path = `/schemas/ids/${id}/versions?deleted=true&subject=${encodeURIComponent(subject)}`
    const versions = new Map<string, number>()
    for (const each of await this.getList(path, budget))
      if (typeof each?.subject === 'string' && typeof each.version === 'number')
        versions.set(each.subject, each.version)
    return { id, versions }
  }

  /** Empty if the registry lacks or forbids the route. */
  private async getList(path: string, budget: Budget): Promise<readonly ListItem[]> {
    try {
      const body = parseJson(await this.get(path, budget))
      return Array.isArray(body) ? body : []
    } catch (error) {
      if (error instanceof RegistryError && unsupportedStatuses.includes(error.status ?? 0))
        return []
      throw error
    }
  }

  private async getReference(reference: Reference, budget: Budget): Promise<SchemaResponse> {
    const path = `/subjects/${encodeURIComponent(reference.subject)}/versions/${reference.version}`
    try {
      // Old records still need a version that was soft-deleted.
      return await this.getSchema(`${path}?deleted=true`, budget)
    } catch (error) {
      if (!(error instanceof RegistryError) || error.status !== 404) throw error
      throw unusable('a schema that it references is not in the registry')
    }
  }

  /** Does not ask for `format=serialized`: Karapace's descriptors have invalid map fields. */
  private async getSchema(path: string, budget: Budget): Promise<SchemaResponse> {
    const body = parseJson(await this.get(path, budget))
    if (isSchemaResponse(body)) return body
    throw unusable('the response is not a schema: check the path in schemaRegistryUrl')
  }

  private async get(path: string, budget: Budget): Promise<string> {
    const response = await fetch(this.base + path, {
      signal: budget.signal,
      headers: this.headers,
      redirect: 'manual',
    })
    if (response.status !== 200) {
      await response.body?.cancel()
      throw new RegistryError(describeStatus(response.status), response.status)
    }
    const chunks: Uint8Array[] = []
    for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
      budget.bytes -= chunk.length
      if (budget.bytes < 0)
        throw unusable(`it has more than ${schemaBytesMax} bytes (schemaBytesMax)`)
      chunks.push(chunk)
    }
    return Buffer.concat(chunks).toString()
  }
}

/** The prefix of a qualified subject, such as `:.eu:`. */
const contextOf = (subject: string): string => /^:\.[^:]*:/.exec(subject)?.[0] ?? ''

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function isSchemaResponse(body: unknown): body is SchemaResponse {
  const { schema, references } = (body ?? {}) as Partial<SchemaResponse>
  // A subject of only dots would change the request's path.
  const isValid = (each: Partial<Reference> | null): boolean =>
    typeof each?.name === 'string' &&
    typeof each.subject === 'string' &&
    /[^.]/.test(each.subject) &&
    Number.isInteger(each.version)
  const list: unknown = references ?? []
  return typeof schema === 'string' && Array.isArray(list) && list.every(isValid)
}

function describeStatus(status: number): string {
  if (status === 404) return 'not found in the registry'
  const problem = `the registry responded with HTTP ${status}`
  if (status === 401 || status === 403) return `${problem}: check the credentials for it`
  if (status >= 300 && status < 400)
    return `${problem}: redirects are not followed, so use its final URL`
  return problem
}

const unusable = (reason: string): RegistryError => new RegistryError(reason, 200)
