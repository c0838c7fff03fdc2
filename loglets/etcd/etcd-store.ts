// A BlockStore on etcd (`stored-object.ts` shows the key layout).
//
// Guarantees: objects are written atomically, and exactly one of several concurrent creates of a key succeeds. Reads
// are linearizable. Unknown outcomes are rare, because the store checks the key after a lost response.

import { withAbortTimeout } from '../../wire/async/abortable.ts'
import { type BlockStore, StoreError } from '../block/block-store.ts'
import { nodeRandom } from '../ports/node-clock.ts'
import { EtcdClient, type EtcdOptions } from './client.ts'
import { readObject } from './object-reader.ts'
import { ObjectWriter } from './object-writer.ts'
import { chunkBytes, chunkPrefix, chunksPerRequest, objectKey } from './stored-object.ts'
import { prefixEnd, type Write } from './transaction.ts'
import { Uploads } from './uploads.ts'

export interface EtcdStore extends BlockStore {
  /** Checks within 5 s that this process can store a log here. Writes nothing. @throws {StoreError} with a remedy */
  probe(): Promise<void>
  /** Closes all connections and aborts in-flight requests. Idempotent. */
  close(): Promise<void>
}

/** Each removal needs two operations, and etcd allows 128 per transaction. */
const removalsPerRequest = 50
const keysPerRequest = 1000
const probeTimeoutMs = 4000

/** Connects lazily, on the first call. */
export function openEtcdStore(options: EtcdOptions): EtcdStore {
  const client = new EtcdClient(options)
  const { hosts, path } = options.address
  const uploads = new Uploads(client, path, options.clock)
  const writer = new ObjectWriter(client, path, uploads, options.random ?? nodeRandom)

  return {
    blockBytes: chunkBytes,
    concurrency: 4,

    create: (key, bytes, signal) => writer.create(key, bytes, signal),

    get: (key, range, signal) => readObject(client, path, key, range, signal),

    async list(prefix, { after = '', limit }) {
      const base = objectKey(path, '')
      const end = prefixEnd(base + prefix)
      const keys: string[] = []
      let from = after >= prefix && after !== '' ? `${after}\0` : prefix
      while (keys.length < limit) {
        const pageSize = Math.min(limit - keys.length, keysPerRequest)
        const range = { key: base + from, end, limit: pageSize, keysOnly: true }
        const { found } = await client.transact({ operations: [{ type: 'read', ...range }] })
        const page = (found[0] ?? []).map(({ key }) => key.slice(base.length))
        keys.push(...page)
        if (page.length < pageSize) break
        from = `${page.at(-1)}\0`
      }
      return keys
    },

    async remove(keys) {
      await uploads.cleanUp()
      for (let at = 0; at < keys.length; at += removalsPerRequest) {
        const operations = keys.slice(at, at + removalsPerRequest).flatMap((key): Write[] => {
          const chunks = chunkPrefix(path, key)
          return [
            { type: 'delete', key: objectKey(path, key) },
            { type: 'delete', key: chunks, end: prefixEnd(chunks) },
          ]
        })
        await client.transact({ operations })
      }
    },

    async probe() {
      const message = `etcd ${hosts.join(', ')}: no response within ${probeTimeoutMs} ms`
      const timedOut = new StoreError('unreachable', 'refused', message)
      await withAbortTimeout(options.clock, probeTimeoutMs, timedOut, signal =>
        client.verifyCluster(signal),
      )
      await withAbortTimeout(options.clock, probeTimeoutMs, timedOut, async signal => {
        // Write a full block under a condition that never holds (revision 1 is the empty cluster). etcd still checks
        // the request size, the quota and the permissions.
        const key = objectKey(path, 'proof')
        const value = new Uint8Array(chunksPerRequest * chunkBytes)
        const operations = [{ type: 'put', key, value }] as const
        await client.transact(
          { when: [{ key, revision: '1' }], operations },
          { signal, retryTimeoutMs: 0 },
        )
      })
    },

    close: async () => client.close(),
  }
}
