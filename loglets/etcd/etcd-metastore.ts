// The metastore on etcd: a single key, whose etcd version is the metastore version.
//
//   PATH/register   format u8 = 1 | nonce 8 bytes | value
//
// After a lost response, the key is read and the nonce shows whose write took effect. A write is conditional on the
// version, so it is also safe to resend.

import { StoreError } from '../block/block-store.ts'
import {
  type MetaStore,
  MetaStoreCorruptError,
  MetaStoreUnavailableError,
  type WriteResult,
} from '../metastore/metastore.ts'
import { nodeRandom } from '../ports/node-clock.ts'
import type { Random } from '../ports/ports.ts'
import { EtcdClient, type EtcdOptions } from './client.ts'
import type { TransactionResult } from './transaction.ts'

/** Enough for a chain of about 5,000 segments. etcd limits a request to 1.5 MiB. */
const valueBytesMax = 1_400_000
const headerBytes = 9
const format = 1
const attemptsMax = 3
/** Longer than the default, because callers do not retry promptly. */
const retryTimeoutMs = 5000

interface VersionedValue {
  readonly value: Uint8Array | undefined
  readonly version: number
  readonly nonce: string
}

export class EtcdMetaStore implements MetaStore {
  readonly valueBytesMax: number = valueBytesMax
  private readonly client: EtcdClient
  private readonly key: string
  private readonly random: Random

  constructor(options: EtcdOptions) {
    this.client = new EtcdClient(options)
    this.key = `${options.address.path}/register`
    this.random = options.random ?? nodeRandom
  }

  /** @throws {MetaStoreUnavailableError} */
  async read(): Promise<{ readonly value: Uint8Array | undefined; readonly version: number }> {
    const { value, version } = await this.readCurrent()
    return { value, version }
  }

  /** @throws {MetaStoreUnavailableError} when the outcome is unknown, RangeError for a value that is too large */
  async write(value: Uint8Array, expectedVersion: number): Promise<WriteResult> {
    if (value.length > valueBytesMax)
      throw new RangeError(
        `the metastore value has ${value.length} bytes, ` +
          `the limit in etcd is ${valueBytesMax} (valueBytesMax): trim the log`,
      )
    const nonce = this.random.hex(headerBytes - 1)
    const header = Buffer.from(`${String(format).padStart(2, '0')}${nonce}`, 'hex')
    const put = { type: 'put', key: this.key, value: Buffer.concat([header, value]) } as const
    const read = { type: 'read', key: this.key } as const
    const when = [{ key: this.key, version: expectedVersion }]
    let isUncertain = false
    for (let attempts = 1; ; attempts++) {
      let found: VersionedValue
      try {
        const result = await this.client.transact(
          { when, operations: [put], otherwise: [read] },
          { retryTimeoutMs },
        )
        if (result.succeeded) return { ok: true, version: expectedVersion + 1 }
        found = this.decodeValue(result)
      } catch (error) {
        if (!(error instanceof StoreError) || error.outcome === 'refused') throw unavailable(error)
        isUncertain = true
        found = await this.readCurrent()
        if (found.version === expectedVersion) {
          if (attempts < attemptsMax) continue
          throw unavailable(error)
        }
      }
      const { version, value: current } = found
      if (version === expectedVersion + 1 && found.nonce === nonce) return { ok: true, version }
      if (isUncertain && version > expectedVersion + 1)
        throw new MetaStoreUnavailableError(
          `etcd: ${this.key} was written again before the outcome of this write was known`,
        )
      return { ok: false, version, value: current }
    }
  }

  /** Closes all connections and aborts in-flight requests. Idempotent. */
  async close(): Promise<void> {
    this.client.close()
  }

  private async readCurrent(): Promise<VersionedValue> {
    try {
      const operations = [{ type: 'read', key: this.key }] as const
      return this.decodeValue(await this.client.transact({ operations }, { retryTimeoutMs }))
    } catch (error) {
      throw unavailable(error)
    }
  }

  private decodeValue({ found }: TransactionResult): VersionedValue {
    const [stored] = found[0] ?? []
    if (stored === undefined) return { value: undefined, version: 0, nonce: '' }
    const value = Buffer.from(stored.value)
    if (value.length < headerBytes || value[0] !== format)
      throw new MetaStoreCorruptError(
        `etcd: ${this.key} is not a metastore that this version can read: ` +
          'upgrade logloom, or use another path; nothing was changed',
      )
    return {
      value: new Uint8Array(value.subarray(headerBytes)),
      version: stored.version,
      nonce: value.toString('hex', 1, headerBytes),
    }
  }
}

function unavailable(error: unknown): unknown {
  return error instanceof StoreError
    ? Object.assign(new MetaStoreUnavailableError(error.message), { cause: error })
    : error
}
