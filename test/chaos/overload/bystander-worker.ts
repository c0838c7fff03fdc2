// The well-behaved clients, each with one small request in flight. Only the SDK retries, so the other writers see each
// rejection. This thread also samples the broker's memory and CPU time, which needs Linux.

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { connect } from '../../../client/index.ts'
import {
  type BystanderEvent,
  type BystanderOptions,
  bystanderTopic,
  type ClientName,
} from './bystander.ts'
import type { Connection, Outcome } from './connection.ts'
import type { Protocol } from './protocol.ts'
import { http, httpRequest } from './protocols/http.ts'
import { kafka, produceError, produceRequest } from './protocols/kafka.ts'
import { postgres } from './protocols/postgres.ts'
import { websocket } from './protocols/websocket.ts'
import { zookeeper } from './protocols/zookeeper.ts'

const pauseMs = 25
const clockTickMs = 10
const { target, pid } = workerData as BystanderOptions

function post(event: BystanderEvent): void {
  parentPort?.postMessage(event, [])
}

/** Empty once the process has ended, which the main thread reports. */
function readProc(file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8')
  } catch (error) {
    if (/^(ENOENT|ESRCH)$/.test((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  }
}

function mainThreadCpuMs(): number {
  const [user = 0, system = 0] =
    readProc(`task/${pid}/stat`).split(') ')[1]?.split(' ').slice(11) ?? []
  return clockTickMs * (Number(user) + Number(system))
}

async function repeat(client: ClientName, request: () => Promise<unknown>): Promise<never> {
  for (; ; await sleep(pauseMs)) {
    const start = performance.now()
    const error = await request().then(
      () => undefined,
      (cause: Error) => cause.message,
    )
    post({ type: 'request', client, latencyMs: performance.now() - start, error })
  }
}

/** Sends on one connection, and reconnects only after the failure has been reported. @throws unless it is served */
function sender(protocol: Protocol): (bytes: Uint8Array) => Promise<Outcome> {
  let connection: Connection | undefined
  return async bytes => {
    connection ??= await protocol.open(target)
    const outcome = await connection.request(bytes)
    if (connection.closure !== undefined) connection = undefined
    if (outcome.kind !== 'served') throw new Error(`${outcome.kind}: ${outcome.text}`)
    return outcome
  }
}

let logins = 0

async function logIn(): Promise<void> {
  const protocols = [websocket, http, kafka, postgres, zookeeper]
  const protocol = protocols[logins++ % protocols.length] as Protocol
  try {
    const connection = await protocol.open(target)
    if (protocol === http)
      await connection.expect(httpRequest('GET', `/topics/${bystanderTopic}`, target.token))
    connection.close()
  } catch (cause) {
    throw new Error(`${protocol.name}: ${(cause as Error).message}`, { cause })
  }
}

setInterval(() => {
  const kb = Number(/RssAnon:\s*(\d+)/.exec(readProc('status'))?.[1] ?? 0)
  post({ type: 'memory', rssMb: Math.round(kb / 1024) })
}, 20)

const url = `ws://127.0.0.1:${target.port}`
const client = await connect(url, { token: target.token })
const producer = client.producer()
const consumer = client.consumer({ groupId: bystanderTopic, topics: [bystanderTopic] })
const records = consumer[Symbol.asyncIterator]()
const sendHttp = sender(http)
const sendKafka = sender(kafka)
const path = `/topics/${bystanderTopic}/records`
const httpWrite = httpRequest('POST', path, target.token, [], Buffer.from('{"value":"x"}'))
let producedOffset = -1
let consumedOffset = -1

async function ping(): Promise<never> {
  for (; ; await sleep(pauseMs)) {
    const before = mainThreadCpuMs()
    // A lost connection also fails the other requests of this client, which report it.
    await Promise.allSettled([client.admin().ping()])
    post({ type: 'ping', cpuMs: mainThreadCpuMs() - before })
  }
}

await Promise.all([
  ping(),
  repeat('SDK producer', async () => {
    producedOffset = (await producer.send(bystanderTopic, { value: 'x' })).offset
  }),
  // Each round catches up with the producer.
  repeat('SDK consumer', async () => {
    for (const end = Math.max(producedOffset, consumedOffset + 1); consumedOffset < end; ) {
      const { value, done } = await records.next()
      if (done === true) throw new Error('the consumer has stopped')
      consumedOffset = value.offset
    }
  }),
  repeat('HTTP writer', () => sendHttp(httpWrite)),
  repeat('Kafka writer', async () => {
    const { body } = await sendKafka(produceRequest(bystanderTopic, Buffer.from('x')))
    const code = produceError(body as Buffer)
    if (code !== 0) throw new Error(`error code ${code}`)
  }),
  repeat('login', logIn),
])
