// Callers of a table or a NATS bucket. Each has its own connection and keys, and one outstanding call. For each line
// `OPERATION SECONDS` on stdin, they run that operation and print the count.
// Usage: node callers.js logloom|nats CALLERS KEYS VALUE_BYTES URL…

import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { retry } from '../../wire/async/backoff.ts'
import type { Operation } from './result.ts'

/** Each call returns the key's revision. */
interface Store {
  put(key: string): Promise<number>
  get(key: string): Promise<number | undefined>
  cas(key: string, revision: number): Promise<number>
}

const [kind, ...rest] = process.argv.slice(2)
const [count = 0, keyCount = 0, valueBytes = 0] = rest.slice(0, 3).map(Number)
const urls = rest.slice(3)
const value = Buffer.alloc(valueBytes, 'v')
const name = 'bench'

async function openTable(url: string): Promise<Store> {
  const { connect } = await import('../../client/index.ts')
  const client = await connect(url)
  await client.admin().createTable(name, { ifNotExists: true })
  const table = client.table(name, { as: 'bytes', keyAs: 'text' })
  return {
    put: async key => (await table.put(key, value)).revision,
    get: async key => (await table.get(key))?.revision,
    cas: async (key, ifRevision) => (await table.put(key, value, { ifRevision })).revision,
  }
}

async function openBucket(url: string): Promise<Store> {
  const { connect } = await import('@nats-io/transport-node')
  const { Kvm } = await import('@nats-io/kv')
  const { jetstream } = await import('@nats-io/jetstream')
  const buckets = new Kvm(jetstream(await connect({ servers: url }), { timeout: 10_000 }))
  // A new cluster has yet to elect a leader.
  const deadline = performance.now() + 60_000
  const bucket = await retry(() => buckets.create(name, { replicas: urls.length }), {
    backoff: { baseMs: 200, maxMs: 200 },
    shouldRetry: () => performance.now() < deadline,
    sleep,
  })
  return {
    put: key => bucket.put(key, value),
    get: async key => (await bucket.get(key))?.revision,
    cas: (key, revision) => bucket.update(key, value, revision),
  }
}

async function openCaller(n: number): Promise<(operation: Operation, i: number) => Promise<void>> {
  const store = await (kind === 'nats' ? openBucket : openTable)(urls[n % urls.length] as string)
  const keys = Array.from({ length: keyCount }, (_, i) => `caller-${n}/key-${i}`)
  const revisions: number[] = []
  return async (operation, i) => {
    const key = keys[i] as string
    if (operation === 'put') revisions[i] = await store.put(key)
    else if (operation === 'cas') revisions[i] = await store.cas(key, revisions[i] as number)
    // Any NATS replica may answer, so its reads can be stale.
    else if ((await store.get(key)) !== revisions[i] && kind !== 'nats')
      throw new Error(`stale read of ${key}`)
  }
}

const callers = []
for (let n = 0; n < count; n++) callers.push(await openCaller(n))
await Promise.all(
  callers.map(async call => {
    for (let i = 0; i < keyCount; i++) await call('put', i)
  }),
)
console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  const [operation, seconds] = line.split(' ')
  const start = performance.now()
  const end = start + Number(seconds) * 1000
  let calls = 0
  await Promise.all(
    callers.map(async call => {
      for (let i = 0; i === 0 || performance.now() < end; i++) {
        await call(operation as Operation, i % keyCount)
        calls++
      }
    }),
  )
  console.log(JSON.stringify({ calls, seconds: (performance.now() - start) / 1000 }))
}
process.exit()
