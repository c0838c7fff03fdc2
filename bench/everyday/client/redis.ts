// The loads on Redis: a stream for each partition, and a hash for each table.

import { strictEqual } from 'node:assert'
import { Redis } from 'ioredis'
import { sum } from '../../stats.ts'
import { keysOf, range, textOf } from './data.ts'
import { host, type Loads } from './operation.ts'
import { tableLoads } from './tables.ts'

const unlockScript = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])"

export function redisLoads(port: number): Loads {
  const plain = new Redis({ host, port })
  // This is not the default, but it is faster for concurrent callers.
  const pipelined = new Redis({ host, port, enableAutoPipelining: true })
  const clientFor = (callers: number): Redis => (callers > 1 ? pipelined : plain)
  const countEntries = async (streams: readonly string[]): Promise<number> =>
    sum(await Promise.all(streams.map(stream => plain.xlen(stream))))
  return {
    ...tableLoads(async ({ name, callers }) => {
      const redis = clientFor(callers)
      return {
        put: (key, value) => redis.hset(name, key, value),
        get: key => redis.hget(name, key),
        scan: async visit => {
          const pages: AsyncIterable<readonly string[]> = redis.hscanStream(name, { count: 1000 })
          for await (const page of pages)
            for (let i = 1; i < page.length; i += 2) visit(page[i] as string)
        },
      }
    }),
    send: async ({ name, callers, partitions, stored, valueBytes }) => {
      const [redis, streams] = [clientFor(callers), range(partitions, i => `${name}.${i}`)]
      const fieldOf = partitions > 1 ? keysOf(stored) : (): string => 'v'
      return {
        call: i =>
          redis.xadd(streams[i % partitions] ?? '', '*', fieldOf(i), textOf(i, valueBytes)),
        countStored: () => countEntries(streams),
      }
    },
    transact: async ({ name, callers, valueBytes }) => {
      const [redis, a, b] = [clientFor(callers), `${name}.a`, `${name}.b`]
      return {
        call: serial => {
          const value = textOf(serial, valueBytes)
          return redis.multi().xadd(a, '*', 'v', value).xadd(b, '*', 'v', value).exec()
        },
        countStored: async () => (await countEntries([a, b])) / 2,
      }
    },
    lock: async ({ name }) => {
      const unlock = String(await plain.script('LOAD', unlockScript))
      return {
        call: async token => {
          strictEqual(await plain.set(name, token, 'PX', 10_000, 'NX'), 'OK')
          strictEqual(await plain.evalsha(unlock, 1, name, token), 1)
        },
      }
    },
  }
}
