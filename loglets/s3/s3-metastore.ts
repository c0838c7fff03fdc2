// The metastore on S3: a single object, created with `If-None-Match: *` and replaced with `If-Match: ETAG`.
//
//   PREFIX/metastore   CRC-32 of the rest u32 | format u8 = 1 | version u48 | count u8 | nonces, 8 bytes each | value
//
// The nonces identify the latest writes, newest first. After a lost response they show whose write took effect, even if
// other writers have written since. A write is conditional on the ETag, so it is also safe to resend.

import { crc32 } from '../../wire/bytes/crc32.ts'
import { StoreError } from '../block/block-store.ts'
import { metaStoreKey } from '../block/keys.ts'
import {
  type MetaStore,
  MetaStoreCorruptError,
  MetaStoreUnavailableError,
  type WriteResult,
} from '../metastore/metastore.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { type ConditionalWrites, probeConditionalWrites, putIf } from './conditional-put.ts'
import { S3Client, type S3Options } from './s3-client.ts'

interface StoredValue {
  readonly value: Uint8Array | undefined
  readonly version: number
  /** The nonces of the latest writes, newest first, in hex. */
  readonly nonces: readonly string[]
  /** Undefined while there is no object. */
  readonly etag: string | undefined
}

const format = 1
const headerBytes = 12
const nonceBytes = 8
const noncesMax = 64
const attemptsMax = 3
/** Longer than the default, because callers do not retry promptly. */
const retryTimeoutMs = 5000
/** See `S3Client.limitsRewrites`. */
const rewriteMs = 1000
const absent: StoredValue = { value: undefined, version: 0, nonces: [], etag: undefined }

export class S3MetaStore implements MetaStore {
  private readonly client: S3Client
  private readonly random: Random
  private readonly clock: Clock
  private writtenAt = -Infinity
  /** The object in the latest response. */
  private cached = absent
  private probed: Promise<ConditionalWrites> | undefined

  constructor(options: S3Options) {
    this.client = new S3Client(options)
    this.random = options.random
    this.clock = options.clock
  }

  get writeDelayMs(): number {
    return this.client.limitsRewrites
      ? Math.max(0, rewriteMs - (this.clock.now() - this.writtenAt))
      : 0
  }

  /** One GET, without a body if nothing has changed. @throws {MetaStoreUnavailableError}, {MetaStoreCorruptError} */
  async read(): Promise<{ readonly value: Uint8Array | undefined; readonly version: number }> {
    const { value, version } = await this.get().catch(rethrow)
    return { value: value?.slice(), version }
  }

  /** The first call probes the store's conditional writes. @throws like `read`; the outcome is then unknown */
  write(value: Uint8Array, expectedVersion: number): Promise<WriteResult> {
    return this.compareAndSet(value, expectedVersion).catch(rethrow)
  }

  /** Aborts in-flight requests. Idempotent. */
  async close(): Promise<void> {
    await this.client.close()
  }

  private async compareAndSet(value: Uint8Array, expectedVersion: number): Promise<WriteResult> {
    const { checksAbsentKeys, formatEtag } = await this.probe()
    // Otherwise a cached ETag could recreate a deleted object with an old version.
    const isCached = checksAbsentKeys && this.cached.version === expectedVersion
    const base = isCached ? this.cached : await this.get()
    if (base.version !== expectedVersion) return conflictWith(base)
    const version = expectedVersion + 1
    const nonce = this.random.hex(nonceBytes)
    const nonces = [nonce, ...base.nonces].slice(0, noncesMax)
    const body = encode(version, nonces, value)
    let isUncertain = false
    for (let attempts = 1; ; attempts++) {
      let failure: unknown
      try {
        const etag = base.etag && formatEtag(base.etag)
        const put = await putIf(this.client, metaStoreKey, body, etag, { retryTimeoutMs })
        if (put.etag !== undefined) {
          this.writtenAt = this.clock.now()
          this.cached = decode(body, put.etag, this.client.name)
          return { ok: true, version }
        }
        isUncertain ||= put.isAmbiguous
      } catch (error) {
        if (!(error instanceof StoreError) || error.outcome === 'refused') throw error
        isUncertain = true
        failure = error
      }
      const found = await this.get()
      if (found.etag === base.etag) {
        if (attempts < attemptsMax) continue
        throw failure ?? this.client.error('failed', 'unknown', 'it rejects the current ETag')
      }
      const winner = found.nonces[found.version - version]
      if (winner === nonce) return { ok: true, version }
      if (!isUncertain || winner !== undefined) return conflictWith(found)
      const message = `${metaStoreKey} was written too often before the outcome of a write was known`
      throw this.client.error('unreachable', 'unknown', message)
    }
  }

  private async get(): Promise<StoredValue> {
    const { cached, client } = this
    const { status, headers, body } = await client.send(
      {
        method: 'GET',
        key: metaStoreKey,
        headers: cached.etag === undefined ? {} : { 'if-none-match': cached.etag },
        permission: 's3:GetObject',
        // Other 404 errors do not mean that the object is absent.
        expected: ['NoSuchKey', 304],
      },
      { retryTimeoutMs },
    )
    if (status === 304) return cached
    if (status === 404) this.cached = absent
    else if (headers.etag === undefined)
      throw client.error('unsupported', 'refused', 'its responses have no ETag: use another store')
    else this.cached = decode(Buffer.concat(body), headers.etag, client.name)
    return this.cached
  }

  private probe(): Promise<ConditionalWrites> {
    this.probed ??= probeConditionalWrites(this.client, this.random).catch((error: unknown) => {
      this.probed = undefined
      throw error
    })
    return this.probed
  }
}

function conflictWith({ version, value }: StoredValue): WriteResult {
  return { ok: false, version, value: value?.slice() }
}

function encode(version: number, nonces: readonly string[], value: Uint8Array): Buffer {
  const bytes = Buffer.concat([
    Buffer.alloc(headerBytes),
    Buffer.from(nonces.join(''), 'hex'),
    value,
  ])
  bytes.writeUInt8(format, 4)
  bytes.writeUIntBE(version, 5, 6)
  bytes.writeUInt8(nonces.length, 11)
  bytes.writeUInt32BE(crc32(bytes.subarray(4)), 0)
  return bytes
}

/** @throws {MetaStoreCorruptError} */
function decode(bytes: Buffer, etag: string, store: string): StoredValue {
  const invalid = (problem: string): Error =>
    new MetaStoreCorruptError(
      `${store}: the object ${metaStoreKey} ${problem}; nothing was changed`,
    )
  if (bytes.length < headerBytes || bytes.readUInt32BE(0) !== crc32(bytes.subarray(4)))
    throw invalid(
      'is corrupt or not a metastore: restore its latest version, or use another prefix',
    )
  if (bytes[4] !== format)
    throw invalid(`has format ${bytes[4]}, and this version reads ${format}: upgrade logloom`)
  const nonceAt = (i: number): number => headerBytes + i * nonceBytes
  const count = bytes.readUInt8(11)
  return {
    value: new Uint8Array(bytes.subarray(nonceAt(count))),
    version: bytes.readUIntBE(5, 6),
    nonces: Array.from({ length: count }, (_, i) =>
      bytes.toString('hex', nonceAt(i), nonceAt(i + 1)),
    ),
    etag,
  }
}

function rethrow(error: unknown): never {
  throw error instanceof StoreError
    ? Object.assign(new MetaStoreUnavailableError(error.message), { cause: error })
    : error
}
