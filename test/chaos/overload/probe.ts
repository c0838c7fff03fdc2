// Sends each operation's sample once, to find the operations that move much data. Those get a step of their own.

import type { Connection } from './connection.ts'
import { awaitQuiet, type Context, open } from './context.ts'
import type { Operation, Request } from './protocol.ts'
import { sampleRequest } from './shapes.ts'
import { judge, send } from './verdict.ts'

export interface Probe {
  readonly request: Request
  /** With the pushes that follow it. */
  readonly responseBytes: number
}

export const largeBytesMin = 64 << 10

const cache = new WeakMap<readonly Operation[], readonly Probe[]>()

export async function probe(context: Context): Promise<readonly Probe[]> {
  const { trial, protocol, operations, isAuthenticated } = context
  let probes = cache.get(operations)
  if (probes !== undefined) return probes
  await trial.step('each operation once', async step => {
    const sent: [Request, Connection, number][] = []
    for (const request of operations.map(sampleRequest)) {
      const connection = await open(context, step)
      sent.push([request, connection, connection.receivedBytes])
      const outcome = await send(connection, request)
      const problem = judge(outcome, protocol.closesSilently || !isAuthenticated)
      step.report(problem && `${request.name}: ${problem}`)
      trial.log(`${request.name}: ${outcome.kind} ${outcome.text.slice(0, 200)}`)
    }
    await awaitQuiet(() => sent.reduce((sum, [, each]) => sum + each.receivedBytes, 0), 250)
    probes = sent.map(([request, { receivedBytes }, before]) => {
      return { request, responseBytes: receivedBytes - before }
    })
    cache.set(operations, probes)
  })
  return probes ?? []
}

/** Keeps only the last of the versions and forms of an operation that move the same amount of data. */
export function distinct(probes: readonly Probe[]): readonly Probe[] {
  const keyOf = ({ request, responseBytes }: Probe): string =>
    `${request.name.replace(/ v\d+/, '')} ${Math.round(Math.log10(responseBytes + request.bytes.length))}`
  return [...new Map(probes.map(each => [keyOf(each), each])).values()]
}
