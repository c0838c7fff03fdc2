// Caches an external registry's schemas and failures, and limits the lookups.
//
// Any binary data can look like a schema id, so lookups that fail are rate-limited. The limit is per subject, such as
// one topic's keys, so that they cannot starve other lookups. While the registry is unreachable, most lookups fail at
// once, and cached schemas stay in use.

import { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import { WeightedSemaphore } from '../../../wire/async/weighted-semaphore.ts'
import { setRecent } from '../../../wire/lru.ts'
import { TokenBucket } from '../load/token-bucket.ts'
import type {
  RegistryClient,
  RegistryError,
  SchemaSource,
  SchemaVersions,
} from './registry-client.ts'
import type { Lookup, SchemaLookup } from './schema-lookup.ts'

interface Entry<T> {
  readonly value: T
  readonly expiresAt: number
}

type Failure = Entry<string> & { readonly status: number }

/** An id never changes, unless the registry is replaced, as it is in development. */
const schemaTtlMs = 300_000
const notFoundTtlMs = 10_000
const errorTtlMs = 1000
const entriesMax = 10_000
const lookupsInFlightMax = 4
const failedLookupsPerSecond = 10
const rateLimited = 'not looked up, because too many lookups failed (failedLookupsPerSecond)'

export class SchemaCache implements SchemaLookup {
  private readonly registry: RegistryClient
  private readonly onError: (reason: string) => void
  private readonly schemas: ByteCache<string, Entry<SchemaSource>>
  /** An entry lasts as long as its schema is cached. */
  private readonly versions = new WeakMap<SchemaSource, Promise<SchemaVersions | string>>()
  private readonly failures = new Map<string, Failure>()
  private readonly pending = new Map<string, Promise<Lookup>>()
  private readonly failureBudgets = new Map<string, TokenBucket>()
  private readonly inFlight = new WeightedSemaphore(lookupsInFlightMax)
  private outage: Entry<string> | undefined

  /** `onError` gets failures other than an unknown id. */
  constructor(registry: RegistryClient, pool: CachePool, onError: (reason: string) => void) {
    this.schemas = newSchemaCache(pool)
    this.registry = registry
    this.onError = onError
  }

  /** With another subject name strategy, the topic's subjects need not exist. */
  covers(): boolean {
    return true
  }

  get(id: number | string, subject: string): Lookup | Promise<Lookup> {
    const key = keyOf(id, subject)
    const now = performance.now()
    const cached = this.schemas.get(key)
    if (cached !== undefined && now < cached.expiresAt) return cached.value
    const known = this.pending.get(key) ?? this.knownFailure(key, subject)
    if (known !== undefined) return cached?.value ?? known
    const lookup = this.inFlight
      .run(1, async () => this.knownFailure(key, subject) ?? this.load(id, subject))
      .then(loaded => this.schemas.get(key)?.value ?? loaded)
      .finally(() => this.pending.delete(key))
    this.pending.set(key, lookup)
    // After an outage, refresh in the background: the registry may still hang.
    return this.outage === undefined ? lookup : (cached?.value ?? lookup)
  }

  isUnknown(id: number | string, subject: string, failure: string): boolean {
    const key = keyOf(id, subject)
    const status = this.failures.get(key)?.status
    if (failure === rateLimited) return status === undefined || status === 404
    return status === 404 && failure === this.failures.get(key)?.value
  }

  versionsOf(
    schema: SchemaSource,
    id: number | string,
    subject: string,
  ): Promise<SchemaVersions | string> {
    return this.versions.getOrInsertComputed(schema, () =>
      this.registry.fetchVersions(id, subject).catch((error: RegistryError) => {
        this.versions.delete(schema)
        return error.message
      }),
    )
  }

  close(): void {
    this.registry.close()
  }

  private knownFailure(key: string, subject: string): string | undefined {
    const now = performance.now()
    for (const failure of [this.failures.get(key), this.outage])
      if (failure !== undefined && now < failure.expiresAt) return failure.value
    return (this.failureBudgets.get(subject)?.debtMs(now) ?? 0) > 0 ? rateLimited : undefined
  }

  private async load(id: number | string, subject: string): Promise<Lookup> {
    const key = keyOf(id, subject)
    const startedAt = performance.now()
    try {
      const schema = await this.registry.fetchSchema(id, subject)
      this.outage = undefined
      const entry = { value: schema, expiresAt: performance.now() + schemaTtlMs }
      this.schemas.set(key, entry, key.length + sizeOf(schema))
      return schema
    } catch (error) {
      const { message, status } = error as RegistryError
      const now = performance.now()
      if (status === 404) this.schemas.delete(key)
      else this.onError(message)
      if (status === undefined) {
        // Readers spend at most half of their time waiting for a registry that hangs.
        this.outage = { value: message, expiresAt: now + errorTtlMs + (now - startedAt) }
        return message
      }
      this.outage = undefined
      const expiresAt = now + (status === 404 ? notFoundTtlMs : errorTtlMs)
      setRecent(this.failures, key, { value: message, expiresAt, status }, entriesMax)
      const budget =
        this.failureBudgets.get(subject) ?? new TokenBucket(failedLookupsPerSecond, now)
      // Tokens that accrue during the lookup are taken too, or a slow registry would never reach the limit.
      budget.take(1 + (failedLookupsPerSecond * (now - startedAt)) / 1000, now)
      setRecent(this.failureBudgets, subject, budget, entriesMax)
      return message
    }
  }
}

/** A broker has one, for the registry that it decodes with. */
export function newSchemaCache<T>(pool: CachePool): ByteCache<string, T> {
  return new ByteCache({
    pool,
    name: 'schemas',
    bytesMax: scaleToMemoryLimit(32 << 20),
    entriesMax,
  })
}

/** A GUID names the same schema in all contexts. */
const keyOf = (id: number | string, subject: string): string =>
  typeof id === 'number' ? `${id} ${subject}` : id

export const sizeOf = ({ files }: SchemaSource): number =>
  files.reduce((sum, { name, text }) => sum + name.length + text.length, 0)
