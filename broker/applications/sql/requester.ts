// Runs a statement's requests through the request pipeline as its caller, so that permissions, quotas, admission
// control, metrics and the audit log apply as if the client had sent them.

import { abortable } from '../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { type Account, throttleKinds } from '../../core/load/account.ts'
import { ResponseMemory } from '../../core/load/response-memory.ts'
import { throttleCheckMs } from '../../gateway/inbound.ts'
import type { FrameOperation } from '../../gateway/operations.ts'
import type { Caller } from '../../service/caller.ts'
import type { ServiceContext } from '../../service/context.ts'
import { RequestPipeline } from '../../service/request-pipeline.ts'
import { Lanes } from '../../service/write/lanes.ts'
import type { Requester } from './session/read/requester.ts'

export type SqlCaller = Pick<
  Caller,
  'principal' | 'name' | 'address' | 'access' | 'isClosing' | 'onClosing'
>

/** `check` runs before each request, and rejects it by throwing. */
export function requesterFor(
  context: ServiceContext,
  caller: SqlCaller,
  account: Account,
  check: () => void,
  reportDenied: Caller['reportDenied'],
): Requester {
  const { clock } = context.broker
  const pipeline = new RequestPipeline(
    context,
    innerCaller(context, caller, reportDenied),
    account,
    () => {},
  )

  const send = (op: string, fields: Frame): Promise<Frame> =>
    new Promise((resolve, reject) => {
      // SQL sends only operations that any caller can run.
      const operation = context.applications.operations[op] as FrameOperation<unknown, Caller>
      const frame = packFrame({ ...fields, op })
      const parse = (): unknown => operation.parse(unpackFrame(frame))
      pipeline.run({ op, operation, parse, bytes: frame.length }, ({ reply = {}, error }) => {
        if (error !== undefined) reject(error)
        // Batches may be views of the tail cache, which reuses its memory.
        else resolve(operation.isListing === true ? reply : (copyBytes(reply) as Frame))
      })
    })

  const throttleMs = (): number => {
    context.load.accounts.refresh(account)
    return Math.max(...throttleKinds.map(kind => account.debtMs(kind, clock.now())))
  }

  const request: Requester = async (op, fields, signal) => {
    // Later debt of the principal's other connections must not starve the statement.
    const resumeAt = clock.now() + throttleMs()
    for (;;) {
      signal?.throwIfAborted()
      check()
      const waitMs = Math.min(throttleMs(), resumeAt - clock.now())
      if (waitMs <= 0) return abortable(send(op, fields), signal)
      await clock.sleep(Math.min(waitMs, throttleCheckMs), signal)
    }
  }
  // Concurrent reads of many partitions would each take seconds of the quota at once.
  const reads = new SerialQueue()
  return (op, fields, signal) =>
    op.startsWith('fetch') && account.readQuota !== undefined
      ? reads.run(() => request(op, fields, signal))
      : request(op, fields, signal)
}

/** It has its own lanes and response budget: those of the connection may be waiting for the statement's result. */
function innerCaller(
  context: ServiceContext,
  outer: SqlCaller,
  reportDenied: Caller['reportDenied'],
): Caller {
  const lanes = new Lanes()
  return {
    // A WebSocket client can replace its credential.
    get principal() {
      return outer.principal
    },
    get access() {
      return outer.access
    },
    get isClosing() {
      return outer.isClosing
    },
    name: outer.name,
    address: outer.address,
    output: new ResponseMemory(context.load.budget),
    onClosing: fn => outer.onClosing(fn),
    onReauthorize: () => () => {},
    enterLane: (producerId, target) => lanes.enter(producerId, target),
    reportDenied,
  }
}

function copyBytes(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return Buffer.from(value)
  if (Array.isArray(value)) return value.map(copyBytes)
  const copy: Frame = { ...value }
  for (const key in copy) copy[key] = copyBytes(copy[key])
  return copy
}
