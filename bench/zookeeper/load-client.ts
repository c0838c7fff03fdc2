// The load generator for both servers. Each session has its own znodes. For each line `WORKLOAD SECONDS` on stdin, it
// runs that workload and prints a `LoadResult`; the line `clean` deletes the znodes that `create` workloads have left.
// Usage: node load-client.js SESSIONS DEPTH ZNODES PORT…

import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { retry } from '../../wire/async/backoff.ts'
import { JuteWriter } from '../../wire/zookeeper/jute.ts'
import { quantileOf } from '../stats.ts'
import { LoadSession, type RequestSource } from './load-session.ts'
import { dataBytes, type LoadResult, type Operation, partsOf, type Workload } from './result.ts'

const [sessionCount = 0, depth = 0, znodes = 0, ...ports] = process.argv.slice(2).map(Number)
const data = Buffer.alloc(dataBytes, 'v')
const nameDigits = 8
const deletesPerMulti = 200
const connectTimeoutMs = 60_000
const types = { create: 1, delete: 2, getData: 4, setData: 5, multi: 14 } as const

interface Caller {
  readonly session: LoadSession
  /** Encoders of the next request. They reuse their buffer. */
  readonly next: Readonly<Record<Operation, () => Buffer>>
  clean(): Promise<void>
}

const header = (type: number): JuteWriter => new JuteWriter(256).int(0).int(type)

function encode(operation: Operation, path: string): Buffer {
  const out = header(types[operation]).string(path)
  if (operation === 'getData') return out.bool(false).frame()
  if (operation === 'setData') return out.buffer(data).int(-1).frame()
  // A persistent znode that everyone may access.
  return out.buffer(data).int(1).int(0b11111).string('world').string('anyone').int(0).frame()
}

const childOf = (parent: string, n: number): string =>
  `${parent}/${String(n).padStart(nameDigits, '0')}`

/** Encodes the request once, and then only overwrites the digits of the child's name. */
function encoder(operation: Operation, parent: string, nextChild: () => number): () => Buffer {
  const request = encode(operation, childOf(parent, 0))
  const digitsAt = request.indexOf(parent) + parent.length + 1
  return () => {
    for (let i = nameDigits - 1, n = nextChild(); i >= 0; i--, n = Math.floor(n / 10))
      request[digitsAt + i] = 0x30 + (n % 10)
    return request
  }
}

function limited(count: number, next: () => Buffer): RequestSource {
  let left = count
  return () => (left-- > 0 ? next() : undefined)
}

async function openCaller(n: number): Promise<Caller> {
  // A new cluster has yet to elect a leader.
  const deadline = performance.now() + connectTimeoutMs
  const session = await retry(() => LoadSession.open(ports[n % ports.length] as number), {
    backoff: { baseMs: 200, maxMs: 200 },
    shouldRetry: () => performance.now() < deadline,
    sleep,
  })
  const [existing, fresh] = [`/existing-${n}`, `/new-${n}`]
  const paths = [existing, fresh, ...Array.from({ length: znodes }, (_, i) => childOf(existing, i))]
  const creates = paths.map(path => encode('create', path))
  await session.run(() => creates.shift(), depth)
  let [visited, created, deleted] = [0, 0, 0]
  const nextDeletes = (): Buffer | undefined => {
    if (deleted === created) return undefined
    const out = header(types.multi)
    for (const end = Math.min(created, deleted + deletesPerMulti); deleted < end; deleted++)
      out.int(types.delete).bool(false).int(-1).string(childOf(fresh, deleted)).int(-1)
    return out.int(-1).bool(true).int(-1).frame()
  }
  return {
    session,
    next: {
      setData: encoder('setData', existing, () => visited++ % znodes),
      getData: encoder('getData', existing, () => visited++ % znodes),
      create: encoder('create', fresh, () => created++),
    },
    clean: async () => void (await session.run(nextDeletes, 1)),
  }
}

async function runAll(operation: Operation, outstanding: number, end: number): Promise<number> {
  const counts = await Promise.all(
    callers.map(async ({ session, next: { [operation]: next } }) => {
      // At least one request, however short the run.
      let isFirst = true
      const source = (): Buffer | undefined => {
        if (!isFirst && performance.now() >= end) return undefined
        isFirst = false
        return next()
      }
      return session.run(source, outstanding)
    }),
  )
  return counts.reduce((sum, count) => sum + count, 0)
}

/** @returns the latency of each request, in ms */
async function runSingle(operation: Operation, end: number): Promise<readonly number[]> {
  const latencies: number[] = []
  do {
    const { session, next } = callers[latencies.length % ports.length] as Caller
    const start = performance.now()
    await session.run(limited(1, next[operation]), 1)
    latencies.push(performance.now() - start)
  } while (performance.now() < end)
  return latencies
}

async function runWorkload(workload: Workload, seconds: number): Promise<LoadResult> {
  const [operation, load] = partsOf(workload)
  const start = performance.now()
  const end = start + seconds * 1000
  const elapsed = (): number => (performance.now() - start) / 1000
  if (load !== 'single') {
    const requests = await runAll(operation, load === 'pipelined' ? depth : 1, end)
    return { requests, seconds: elapsed() }
  }
  const latencies = await runSingle(operation, end)
  return {
    requests: latencies.length,
    seconds: elapsed(),
    p50Ms: quantileOf(latencies, 0.5),
    p99Ms: quantileOf(latencies, 0.99),
  }
}

const callers: Caller[] = []
for (let n = 0; n < Math.max(sessionCount, ports.length); n++) callers.push(await openCaller(n))
console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  const [command, seconds] = line.split(' ')
  if (command === 'clean') {
    await Promise.all(callers.map(caller => caller.clean()))
    console.log('ready')
  } else console.log(JSON.stringify(await runWorkload(command as Workload, Number(seconds))))
}
process.exit()
