// The overloads of a single request: each variant of each operation is sent once.

import type { Connection } from './connection.ts'
import { type Context, type Overload, openMany, targetOf } from './context.ts'
import type { Request } from './protocol.ts'
import { type Shape, shapedRequests, tooLarge, tooMany } from './shapes.ts'
import type { Step } from './trial.ts'
import { judge, send } from './verdict.ts'

/** Above each protocol's largest limit. */
const oversizeBytes = 40_000_000
/** If the broker rejects a longer request before it has all of it, the TCP reset can discard the response. */
const singleReadBytes = 64 << 10
/** A compressed batch costs memory, so several clients send it at once. */
const compressedAtOnce = 16
const largeAtOnce = 10

export function sendEach(shape: Shape): Overload {
  return async context => {
    const { trial, protocol, operations } = context
    for (const operation of operations.filter(({ isAlias }) => isAlias !== true)) {
      for (const request of shapedRequests(protocol, operation, shape)) {
        const count = request.name.includes('gzipped') ? compressedAtOnce : 1
        await trial.step(request.name, step => sendCopies(context, step, request, count))
      }
      if (shape === tooMany && operation.growsState === true) await trial.reset()
    }
  }
}

export async function sendTooLarge(context: Context): Promise<void> {
  const { trial, protocol } = context
  for (const size of [...protocol.requestBytes, oversizeBytes]) {
    await trial.step(`${largeAtOnce} requests of ${size} bytes`, step =>
      sendCopies(
        context,
        step,
        { bytes: protocol.upload(size, targetOf(context, step)) },
        largeAtOnce,
      ),
    )
  }
  await sendEach(tooLarge)(context)
}

async function sendCopies(
  context: Context,
  step: Step,
  request: Pick<Request, 'bytes'>,
  count: number,
): Promise<void> {
  const { protocol, isAuthenticated } = context
  const mayClose =
    protocol.closesSilently || !isAuthenticated || request.bytes.length > singleReadBytes
  const sendCopy = async (connection: Connection): Promise<void> =>
    step.report(judge(await send(connection, request), mayClose))
  const start = performance.now()
  await Promise.all((await openMany(context, step, count)).map(sendCopy))
  // Lets the well-behaved clients report a stall in the step that caused it.
  if (performance.now() - start > 200) await step.awaitBystander(1)
}
