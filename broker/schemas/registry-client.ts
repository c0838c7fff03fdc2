// Reads schemas, with all that they reference, from the REST API of a Confluent-compatible schema registry.
//
// Guarantees: requests go only to the configured URL, are bounded in time and size, and follow no redirects. Errors
// contain neither the URL nor text from the registry, because clients see them.

import { unescape } from 'node:querystring'
import { linkSignals } from '../../wire/async/abortable.ts'
import type { SchemaType } from '../../wire/schemas.ts'

export interface SchemaSource {
  readonly type: SchemaType
  /** The referenced schemas, each after those that it references, and finally the schema itself. */
  readonly files: readonly { readonly name: string; readonly text: string }[]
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
  readonly schemaType?: string | null
  readonly references?: readonly Reference[] | null
}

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
const schemaBytesMax = 4 << 20
const schemaReferencesMax = 200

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

  /** Fetches a schema by its id or GUID. @throws RegistryError */
  async fetchSchema(id: number | string): Promise<SchemaSource> {
    const timeout = AbortSignal.timeout(registryTimeoutMs)
    const { signal, release } = linkSignals(timeout, this.closed.signal)
    try {
      const path = `/schemas/${typeof id === 'number' ? 'ids' : 'guids'}/${id}`
      return await this.resolve(path, { signal, bytes: schemaBytesMax })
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

  close(): void {
    this.closed.abort()
  }

  private async resolve(path: string, budget: Budget): Promise<SchemaSource> {
    const root = await this.get(path, budget)
    const type = root.schemaType ?? 'AVRO'
    // Serializers validate JSON, so its references are not needed.
    if (type === 'JSON') return { type, files: [{ name: '', text: root.schema }] }
    if (type !== 'AVRO' && type !== 'PROTOBUF') throw unusable('its type is not supported')
    const files: { name: string; text: string }[] = []
    const seen = new Set<string>()
    const add = async (name: string, { schema, references }: SchemaResponse): Promise<void> => {
      for (const reference of references ?? []) {
        if (seen.has(reference.name)) continue
        if (seen.add(reference.name).size > schemaReferencesMax)
          throw unusable(`it has more than ${schemaReferencesMax} references (schemaReferencesMax)`)
        await add(reference.name, await this.getReference(reference, budget))
      }
      files.push({ name, text: schema })
    }
    await add('', root)
    return { type, files }
  }

  private async getReference(reference: Reference, budget: Budget): Promise<SchemaResponse> {
    const path = `/subjects/${encodeURIComponent(reference.subject)}/versions/${reference.version}`
    try {
      // Old records still need a version that was soft-deleted.
      return await this.get(`${path}?deleted=true`, budget)
    } catch (error) {
      if (!(error instanceof RegistryError) || error.status !== 404) throw error
      throw unusable('a schema that it references is not in the registry')
    }
  }

  /** Does not ask for `format=serialized`: Karapace's descriptors have invalid map fields. */
  private async get(path: string, budget: Budget): Promise<SchemaResponse> {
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
    const body = parseResponse(Buffer.concat(chunks).toString())
    if (body === undefined)
      throw unusable('the response is not a schema: check the path in schemaRegistryUrl')
    return body
  }
}

function parseResponse(text: string): SchemaResponse | undefined {
  // A subject of only dots would change the request's path.
  const isValid = ({ name, subject, version }: Reference): boolean =>
    typeof name === 'string' && /[^.]/.test(subject) && Number.isInteger(version)
  try {
    const body = JSON.parse(text) as SchemaResponse
    const isSchema = typeof body.schema === 'string' && (body.references ?? []).every(isValid)
    return isSchema ? body : undefined
  } catch {
    return undefined
  }
}

function describeStatus(status: number): string {
  if (status === 404) return 'not found in the registry'
  const problem = `the registry responded with HTTP ${status}`
  if (status === 401 || status === 403)
    return `${problem}: check the credentials in schemaRegistryUrl`
  if (status >= 300 && status < 400)
    return `${problem}: redirects are not followed, so set schemaRegistryUrl to the final URL`
  return problem
}

const unusable = (reason: string): RegistryError => new RegistryError(reason, 200)
