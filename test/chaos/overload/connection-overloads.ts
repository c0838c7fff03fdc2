// The overloads of many connections: requests that arrive together, never finish, or whose responses are never read.

import type { Connection } from './connection.ts'
import { awaitQuiet, type Context, open, openMany, targetOf } from './context.ts'
import { distinct, largeBytesMin, type Probe, probe } from './probe.ts'
import type { Request } from './protocol.ts'
import type { Step } from './trial.ts'
import { judge, send } from './verdict.ts'

/** What the clients of one step ask for in total: more than the broker may use. */
const totalBytes = 600_000_000
/** More than `strangersMax`. */
const idleConnections = 2500
/** The kernel buffers a few megabytes for a client that does not read, so it must ask for more. */
const unreadBytes = 8_000_000
/** The broker closes an HTTP connection with more. */
const pipelinedMax = 16

const clamp = (value: number, min: number, max: number): number =>
  Math.max(min, Math.min(max, Math.ceil(value)))
const sizeOf = ({ request, responseBytes }: Probe): number => request.bytes.length + responseBytes

export async function hundredsAtOnce(context: Context): Promise<void> {
  const probes = await probe(context)
  for (const each of distinct(probes.filter(one => sizeOf(one) >= largeBytesMin))) {
    const count = clamp(totalBytes / sizeOf(each), 100, 300)
    await context.trial.step(`${count} × ${each.request.name}`, step =>
      sendAtOnce(context, step, Array(count).fill(each.request)),
    )
  }
  const small = probes.filter(each => sizeOf(each) < largeBytesMin).map(each => each.request)
  if (small.length === 0) return
  const requests = Array.from({ length: 500 }, (_, i) => small[i % small.length] as Request)
  await context.trial.step('500 small requests', step => sendAtOnce(context, step, requests))
}

/** Sends each request on its own connection if possible, and reads all responses and pushes. */
export async function sendAtOnce(
  context: Context,
  step: Step,
  requests: readonly Request[],
): Promise<void> {
  const { isAuthenticated } = context
  const connections = await openMany(context, step, requests.length)
  if (connections.length === 0) return
  const sendOne = async (request: Request, i: number): Promise<void> => {
    const connection = connections[i % connections.length] as Connection
    const outcome = await send(connection, request)
    // On a shared connection, the responses can exceed its limit on unsent bytes.
    const isShared = context.protocol.authenticatedConnectionsMax !== undefined
    const mayClose = !isAuthenticated || isShared || request.operation.isLogin === true
    const problem = judge(outcome, mayClose)
    step.report(problem && `${request.name}: ${problem}`)
  }
  await Promise.all(requests.map(sendOne))
  await awaitQuiet(() => connections.reduce((sum, each) => sum + each.receivedBytes, 0))
  await step.awaitBystander(1)
}

export async function neverFinished(context: Context): Promise<void> {
  const { trial, protocol } = context
  for (const size of protocol.requestBytes) {
    await trial.step(`requests of ${size} bytes`, async step => {
      await startUploads(context, step, size, clamp((1.3 * totalBytes) / size, 50, 800))
      await step.awaitBystander(10)
    })
    // The broker then reads what the kernel has buffered for these connections.
    await trial.step(`after the clients with ${size} bytes disconnect`, step =>
      step.awaitBystander(10),
    )
  }
  await trial.step(`${idleConnections} requests of which only the start arrives`, async step => {
    const start = protocol.upload(1000, targetOf(context, step)).subarray(0, 20)
    await openMany(context, step, idleConnections, connection => connection.write(start))
    // The well-behaved clients do not log in on each protocol.
    if (!context.isAuthenticated) await step.open(protocol, step.target)
    await step.awaitBystander(10)
  })
}

/** Opens connections that each send 95% of a request. */
export async function startUploads(
  context: Context,
  step: Step,
  size: number,
  count: number,
): Promise<readonly Connection[]> {
  const bytes = context.protocol.upload(size, targetOf(context, step))
  const part = bytes.subarray(0, Math.floor(0.95 * bytes.length))
  const connections = await openMany(context, step, count, connection => connection.write(part))
  await awaitQuiet(() => connections.filter(({ socket }) => socket.writableLength > 0).length)
  return connections
}

export async function neverRead(context: Context): Promise<void> {
  const { trial } = context
  const probes = await probe(context)
  for (const each of distinct(probes.filter(one => one.responseBytes >= largeBytesMin))) {
    await trial.step(each.request.name, async step => {
      await startUnreadResponses(context, step, each, 150)
      await step.awaitBystander(10)
    })
  }
  const small = probes.filter(each => sizeOf(each) < largeBytesMin && !changesState(each))
  if (small.length === 0) return
  await trial.step('small requests, pipelined', async step => {
    const requests = small.map(({ request }) => request.bytes)
    const connections = await openMany(context, step, Math.max(100, requests.length))
    for (const [i, connection] of connections.entries()) {
      connection.socket.pause()
      connection.write(Buffer.concat(Array(64).fill(requests[i % requests.length])))
    }
    await step.awaitBystander(10)
  })
}

/** Each of these operations of an administrator adds a segment to the log, or reads all of it. */
const changesState = ({ request }: Probe): boolean => /^(seal|verify)Log$/.test(request.name)

/** Opens connections that each pipeline a request several times, and read nothing. */
export async function startUnreadResponses(
  context: Context,
  step: Step,
  { request, responseBytes }: Probe,
  count: number,
): Promise<readonly Connection[]> {
  const repeats = clamp(unreadBytes / responseBytes, 2, pipelinedMax)
  const bytes = Buffer.concat(Array(repeats).fill(request.bytes))
  const connections = await openMany(context, step, count)
  for (let i = 0; i < count && connections.length > 0; i++) {
    const connection = connections[i % connections.length] as Connection
    connection.socket.pause()
    connection.write(bytes)
  }
  return connections
}

/** While stalled connections exhaust the memory, a slow upload and a slow download must complete. */
export async function slowLink(context: Context): Promise<void> {
  const { trial, protocol } = context
  const largest = largestResponse(await probe(context))
  if (largest === undefined || protocol.authenticatedConnectionsMax !== undefined) return
  await trial.step(`an upload, and a download of ${largest.request.name}`, async step => {
    const [uploader, downloader] = [await open(context, step), await open(context, step)]
    const uploaded = uploader.response()
    const upload = uploader.writeSlowly(protocol.upload(900_000, targetOf(context, step)), 3000)
    downloader.readSlowly(largest.responseBytes / 3)
    const downloaded = downloader.request(largest.request.bytes)
    const stalled = [
      ...(await startUnreadResponses(context, step, largest, 50)),
      ...(await startUploads(context, step, protocol.requestBytes[0] ?? 0, 100)),
    ]
    await upload
    // The slow clients may wait for these, but must not be closed in their place.
    for (const connection of stalled) connection.close()
    for (const [name, outcome] of [
      ['upload', await uploaded],
      ['download', await downloaded],
    ] as const) {
      if (outcome.kind !== 'served') step.report(`the ${name} was ${outcome.kind}: ${outcome.text}`)
    }
    step.report(downloader.closure && `the download was closed: ${downloader.closure.text}`)
  })
}

/** Without a queue's fetches, which get nothing while the records are locked. */
export function largestResponse(probes: readonly Probe[]): Probe | undefined {
  return probes
    .filter(({ request }) => !/^shareFetch/i.test(request.name))
    .toSorted((a, b) => a.responseBytes - b.responseBytes)
    .at(-1)
}
