// The metastore on a ZooKeeper ensemble (architecture.md 4.3), stored as the data of one node.
//
//   node version        absent   0   1   …
//   metastore version        0   1   2   …
//
// Guarantees: reads and writes are linearizable. After a lost response, a read determines the outcome of the write.

import {
  type MetaStore,
  MetaStoreUnavailableError,
  type WriteResult,
} from '../metastore/metastore.ts'
import { nodeClock } from '../ports/node-clock.ts'
import type { Clock } from '../ports/ports.ts'
import { isConnectionError, isRejection } from './errors.ts'
import { readLinearizable } from './linearizable-read.ts'
import { makePath } from './make-path.ts'
import { withRetry } from './retry.ts'
import { nodeBytesMax, type ZooKeeper } from './zookeeper.ts'

export interface ZooKeeperMetaStoreOptions {
  /** Owned by the caller, which must close it. */
  readonly zookeeper: ZooKeeper
  /** The absolute path of the metastore's node. Missing ancestors are created. */
  readonly path: string
  /** Defaults to the system clock. */
  readonly clock?: Clock
}

interface VersionedValue {
  readonly value: Uint8Array | undefined
  readonly version: number
}

export class ZooKeeperMetaStore implements MetaStore {
  readonly valueBytesMax: number = nodeBytesMax
  private readonly options: ZooKeeperMetaStoreOptions
  private readonly clock: Clock

  constructor(options: ZooKeeperMetaStoreOptions) {
    this.options = options
    this.clock = options.clock ?? nodeClock
  }

  /** @throws {MetaStoreUnavailableError} */
  read(): Promise<VersionedValue> {
    return this.request(() => this.current())
  }

  /** @throws {MetaStoreUnavailableError} when the outcome is unknown, RangeError for a value that is too large */
  async write(value: Uint8Array, expectedVersion: number): Promise<WriteResult> {
    if (value.length > nodeBytesMax)
      throw new RangeError(
        `the metastore value has ${value.length} bytes, ` +
          `the limit in ZooKeeper is ${nodeBytesMax} (nodeBytesMax): trim the log`,
      )
    let isUncertain = false
    return this.request(async () => {
      try {
        if (await this.tryWrite(value, expectedVersion))
          return { ok: true, version: expectedVersion + 1 }
      } catch (error) {
        isUncertain ||= isConnectionError(error)
        throw error
      }
      const found = await this.current()
      if (!isUncertain || found.version <= expectedVersion) return { ok: false, ...found }
      // An attempt that got no response may have succeeded.
      if (found.version > expectedVersion + 1)
        throw new MetaStoreUnavailableError(
          `the metastore at ${this.options.path} was written again before the outcome of this write was known`,
        )
      const isOurs = found.value !== undefined && Buffer.compare(found.value, value) === 0
      return isOurs ? { ok: true, version: found.version } : { ok: false, ...found }
    })
  }

  private async current(): Promise<VersionedValue> {
    const { zookeeper, path } = this.options
    const node = await readLinearizable(zookeeper, path)
    return node === undefined
      ? { value: undefined, version: 0 }
      : { value: node.data, version: node.stat.version + 1 }
  }

  /** Returns false if the metastore did not have the expected version. */
  private async tryWrite(value: Uint8Array, expectedVersion: number): Promise<boolean> {
    const { zookeeper, path } = this.options
    const create = { type: 'create', path, data: value } as const
    try {
      if (expectedVersion > 0)
        await zookeeper.multi([{ type: 'set', path, data: value, version: expectedVersion - 1 }])
      else
        try {
          await zookeeper.multi([create])
        } catch (error) {
          if (!isRejection(error, 'NO_NODE')) throw error
          await makePath(zookeeper, path.slice(0, path.lastIndexOf('/')))
          await zookeeper.multi([create])
        }
      return true
    } catch (error) {
      if (isRejection(error, 'BAD_VERSION') || isRejection(error, 'NODE_EXISTS')) return false
      if (expectedVersion > 0 && isRejection(error, 'NO_NODE')) return false
      throw error
    }
  }

  private async request<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await withRetry(this.clock, work)
    } catch (error) {
      if (error instanceof MetaStoreUnavailableError || error instanceof RangeError) throw error
      const { message } = error as Error
      throw new MetaStoreUnavailableError(
        `the ZooKeeper metastore at ${this.options.path} ` +
          `${isConnectionError(error) ? 'is not responding' : 'rejected a request'}: ${message}`,
      )
    }
  }
}
