// The cost of plain HTTP compared with `publish` over WebSocket: the same records and number of requests in flight, on
// one broker.

import { Agent, request } from 'node:http'
import { openConnection } from '../../client/connection/open-connection.ts'
import { type Server, startBroker } from '../brokers.ts'
import { Meter } from '../load/meter.ts'
import { runShape } from '../load/shapes.ts'
import { blocks, count, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  readonly turnMs: number
}

interface Row {
  readonly recordsPerRequest: number
  /** Per second. */
  readonly publish: Spread
  readonly http: Spread
  /** HTTP throughput relative to `publish` in the same round. */
  readonly ratio: Spread
  /** Broker CPU time per record. */
  readonly publishCpuUs: number
  readonly httpCpuUs: number
}

interface Result {
  readonly rows: readonly Row[]
}

/** Writes the records of one request. */
type Write = () => Promise<void>

const topic = 'bench'
const inFlight = 32
const sizes = [1, 100] as const
const valueBytes = 100

export const http = scenario<Params, Result>({
  name: 'limits-http',
  group: 'limits',
  title: 'HTTP and WebSocket',
  params: {
    tiny: { rounds: 1, turnMs: 50 },
    short: { rounds: 9, turnMs: 300 },
    full: { rounds: 51, turnMs: 1000 },
  },
  seconds: p => 3 + p.rounds * sizes.length * 2 * (p.turnMs / 1000),
  run: async (p, context) => {
    // Without syncs, so that the disk does not hide the cost of a protocol.
    const server = await startBroker(context, {
      loglet: 'memory',
      args: ['--log-retention-bytes=1048576', '--reclaim-bytes-min=33554432'],
    })
    const connection = await openConnection(server.url, {})
    const agent = new Agent({ keepAlive: true, maxSockets: inFlight })
    context.defer(async () => {
      agent.destroy()
      await connection.close()
    })
    await connection.call('createTopic', { topic, partitions: 1 })
    const rows: Row[] = []
    for (const size of sizes) {
      const value = 'x'.repeat(valueBytes)
      const records = Array.from({ length: size }, () => ({ topic, value }))
      const body = JSON.stringify(records.map(() => ({ value })))
      const writes: readonly Write[] = [
        async () => {
          await connection.call('publish', { records })
        },
        () =>
          post(agent, new URL(`/topics/${topic}/records`, server.url.replace(/^ws/, 'http')), body),
      ]
      rows.push(await measureWrites(server, writes, size, p))
      context.tick(`${size} records in each request`)
    }
    return { rows }
  },
  section,
})

async function measureWrites(
  server: Server,
  writes: readonly Write[],
  recordsPerRequest: number,
  { rounds, turnMs }: Params,
): Promise<Row> {
  const rates: number[][] = writes.map(() => [])
  const cpuUs: number[][] = writes.map(() => [])
  // The first round warms up.
  for (let round = 0; round <= rounds; round++)
    for (const [i, write] of writes.entries()) {
      const before = (await server.gauges()).cpuMs
      const meter = new Meter({ seconds: turnMs / 1000 })
      const sender = { records: recordsPerRequest, send: write }
      await runShape({ kind: 'closed', callers: inFlight }, [sender], meter)
      const { records: written, seconds } = meter.take()
      const after = (await server.gauges()).cpuMs
      if (round === 0) continue
      rates[i]?.push(written / seconds)
      cpuUs[i]?.push(((after - before) * 1000) / written)
    }
  const [publish = [], overHttp = []] = rates
  return {
    recordsPerRequest,
    publish: spreadOf(publish),
    http: spreadOf(overHttp),
    ratio: spreadOf(overHttp.map((rate, i) => rate / (publish[i] as number))),
    publishCpuUs: medianOf(cpuUs[0] ?? []),
    httpCpuUs: medianOf(cpuUs[1] ?? []),
  }
}

function post(agent: Agent, url: URL, body: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { agent, method: 'POST' }, response => {
      response.resume()
      response.once('end', () => {
        if (response.statusCode === 200) resolve()
        else reject(new Error(`${url.href} responded with ${response.statusCode}`))
      })
    })
    sent.once('error', reject)
    sent.end(body)
  })
}

function section({ rows }: Result): Section {
  return {
    body: blocks(
      `Records/s with ${valueBytes} B records, ${inFlight} requests in flight and the \`memory\` loglet.`,
      table(
        ['records per request', 'WebSocket `publish`', 'HTTP `POST`'],
        rows.map(row => [count(row.recordsPerRequest), spread(row.publish), spread(row.http)]),
      ),
    ),
  }
}
