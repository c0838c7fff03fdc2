// The overloads of a single request: each variant of each operation is sent once.

import type { Connection } from './connection.ts'
import { type Context, type Overload, open, openMany, targetOf } from './context.ts'
import { type Shape, shapedRequests, tooCostly, tooLarge } from './shapes.ts'
import { judge } from './verdict.ts'

/** Above each protocol's largest limit. */
const oversizeBytes = 40_000_000
const costlyAtOnce = 16

export function sendEach(shape: Shape): Overload {
  return async context => {
    const { trial, protocol, isAuthenticated } = context
    for (const operation of context.operations) {
      for (const request of shapedRequests(protocol, operation, shape)) {
        await trial.step(request.name, async step => {
          const outcome = await (await open(context, step)).request(request.bytes)
          // A broker that rejects a request early may reset the connection while the rest is still being sent.
          const mayClose =
            protocol.closesSilently || !isAuthenticated || request.bytes.length > 16_000
          step.report(judge(protocol, request, outcome, mayClose))
        })
      }
    }
  }
}

export async function sendTooLarge(context: Context): Promise<void> {
  const { trial, protocol } = context
  for (const size of [...protocol.requestBytes, oversizeBytes]) {
    await trial.step(`20 requests of ${size} bytes`, async step => {
      const bytes = protocol.upload(size, targetOf(context, step))
      const send = async (connection: Connection): Promise<void> =>
        step.report(judge(protocol, undefined, await connection.request(bytes), true))
      await Promise.all((await openMany(context, step, 20)).map(send))
    })
  }
  await sendEach(tooLarge)(context)
}

/** Compressed batches are sent by several clients at once, because their cost is memory. */
export async function sendTooCostly(context: Context): Promise<void> {
  const { trial, protocol, isAuthenticated } = context
  for (const operation of context.operations) {
    for (const request of shapedRequests(protocol, operation, tooCostly)) {
      await trial.step(request.name, async step => {
        const count = request.name.includes('gzipped') ? costlyAtOnce : 1
        const mayClose = protocol.closesSilently || !isAuthenticated
        const send = async (connection: Connection): Promise<void> =>
          step.report(judge(protocol, request, await connection.request(request.bytes), mayClose))
        await Promise.all((await openMany(context, step, count)).map(send))
        await step.awaitBystander(1)
      })
    }
  }
}
