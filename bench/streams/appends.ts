// Small appends to many streams: over HTTP to Logloom and to the Durable Streams protocol's own server, and with the
// SDK. Both servers sync before they respond.

import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { connect } from '../../client/index.ts'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { Meter } from '../load/meter.ts'
import { runShape } from '../load/shapes.ts'
import { cpuMsOf } from '../process-usage.ts'
import { scriptOf, startProcess } from '../processes.ts'
import { blocks, count, number, spread, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  readonly streams: number
  readonly seconds: number
}

interface Round {
  readonly perSecond: number
  /** The server's CPU time per append. */
  readonly cpuUs: number
}

interface Row {
  readonly inFlight: number
  readonly hasReaders: boolean
  /** By side: the reference server, Logloom over HTTP, Logloom with the SDK. */
  readonly sides: readonly (readonly Round[])[]
}

interface Side {
  readonly pid: number
  create(name: string): Promise<unknown>
  append(name: string): Promise<unknown>
  /** Resolves once a live reader is attached, which stays until the scenario ends. */
  follow(name: string): Promise<unknown>
}

const value = 'twenty bytes of text'
const headers = { 'content-type': 'text/plain' }

export const streamAppends = scenario<Params, readonly Row[]>({
  name: 'streams-appends',
  group: 'streams',
  title: 'Appends to many streams',
  params: {
    tiny: { rounds: 1, streams: 10, seconds: 0.1 },
    short: { rounds: 5, streams: 1000, seconds: 1.5 },
    full: { rounds: 7, streams: 1000, seconds: 2 },
  },
  seconds: p => 15 + 12 * (p.rounds + 1) * p.seconds,
  run: async (p, context) => {
    const sides = await startSides(context)
    const names = Array.from({ length: p.streams }, (_, i) => `s${i}`)
    const forAll = (step: 'create' | 'follow'): Promise<unknown> =>
      Promise.all(
        sides.map(side =>
          forEachConcurrent(names, 16, async name => void (await side[step](name))),
        ),
      )
    await forAll('create')
    const rows: Row[] = []
    for (const [inFlight, hasReaders] of [
      [1, false],
      [64, false],
      [p.streams, false],
      [64, true],
    ] as const) {
      if (hasReaders) await forAll('follow')
      const rounds = await alternate(context, p.rounds + 1, sides, side =>
        measure(side, names, inFlight, p.seconds),
      )
      // The first round warms up.
      rows.push({ inFlight, hasReaders, sides: rounds.map(each => each.slice(1)) })
    }
    return rows
  },
  section,
})

async function startSides(context: BenchContext): Promise<readonly Side[]> {
  const reference = startProcess(scriptOf('streams/reference-server.js'), [
    context.directory('reference'),
  ])
  context.defer(() => reference.stop('SIGKILL'))
  let line = ''
  while (!line.startsWith('listening ')) line = await reference.line()
  const { url, process } = await startBroker(context, { gauges: false })
  const client = await connect(url)
  context.defer(() => client.close())
  const stream = (name: string) => client.stream(`sdk/${name}`)
  const handles = new Map<string, ReturnType<typeof stream>>()
  const sdk: Side = {
    pid: process.pid,
    create: name => handles.set(name, stream(name)).get(name)?.create() as Promise<boolean>,
    append: name => handles.get(name)?.append(value) as Promise<number>,
    follow: name => {
      const reader = stream(name).read({ from: 'end' })
      void (async () => {
        for await (const _ of reader);
      })()
      context.defer(() => reader.close())
      return reader.opened()
    },
  }
  return [
    httpSide(context, line.split(' ')[1] as string, reference.pid),
    httpSide(context, url.replace(/^ws/, 'http'), process.pid),
    sdk,
  ]
}

function httpSide(context: BenchContext, base: string, pid: number): Side {
  // The timeout makes the agent close idle sockets before the server does.
  const agent = new Agent({ keepAlive: true, maxFreeSockets: 2000, timeout: 60_000 })
  let isOver = false
  context.defer(() => {
    isOver = true
    agent.destroy()
  })
  const send = async (method: string, path: string, body?: string): Promise<IncomingMessage> => {
    const sent = request(new URL(`/v1/stream/${path}`, base), { method, headers, agent }).end(body)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    response.resume()
    if ((response.statusCode ?? 0) >= 300)
      throw new Error(`${method} ${path}: ${response.statusCode}`)
    return response
  }
  const follow = async (name: string): Promise<void> => {
    const response = await send('GET', `${name}?offset=now&live=sse`)
    // Logloom ends the response after a minute.
    response.on('end', () => isOver || void follow(name))
  }
  return {
    pid,
    create: name => send('PUT', name),
    append: async name => once(await send('POST', name, value), 'end'),
    follow,
  }
}

async function measure(
  side: Side,
  names: readonly string[],
  callers: number,
  seconds: number,
): Promise<Round> {
  let next = 0
  const send = async (): Promise<void> => {
    await side.append(names[next++ % names.length] as string)
  }
  const [cpuMs, meter] = [cpuMsOf(side.pid), new Meter({ seconds })]
  await runShape({ kind: 'closed', callers }, [{ records: 1, send }], meter)
  const { records, seconds: elapsed } = meter.take()
  const cpuUs = ((cpuMsOf(side.pid) - cpuMs) * 1000) / records
  return { perSecond: records / elapsed, cpuUs }
}

function section(rows: readonly Row[], { streams }: Params): Section {
  const cells = rows.map(({ inFlight, hasReaders, sides }) => {
    const [reference = [], http = [], sdk = []] = sides.map(side =>
      side.map(each => each.perSecond),
    )
    return [
      `${count(inFlight)}${hasReaders ? ', with readers' : ''}`,
      spread(spreadOf(reference)),
      spread(spreadOf(http)),
      timesSpread(ratioOf(http, reference)),
      number(medianOf(sdk)),
      sides.map(side => number(medianOf(side.map(({ cpuUs }) => cpuUs)))).join(' / '),
    ]
  })
  return {
    body: blocks(
      `Appends per second of ${value.length} B each, to ${count(streams)} streams in turn. The reference is
      \`@durable-streams/server\` 0.3.7 on files, with \`maxFileHandles\` raised to 2,000: with its default, most
      concurrent appends failed. Both servers sync before they respond. With readers, each
      stream has a live one. The last column has the server's CPU time per append, in the same order.`,
      table(['in flight', 'reference', 'Logloom, HTTP', 'ratio', 'SDK', 'CPU, µs'], cells),
    ),
  }
}
