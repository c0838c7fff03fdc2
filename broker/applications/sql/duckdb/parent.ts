// The engine's end of the pipe (../messages.ts). Its reads and writes block.

import { readSync, writeSync, writevSync } from 'node:fs'
import { frameOf, messageOf } from '../session/frames.ts'
import {
  type EngineMessage,
  type Execution,
  engineFd,
  type ParentCalls,
  type ResultEvent,
} from '../session/messages.ts'

type ResponseOf<Name extends keyof ParentCalls> = Awaited<ReturnType<Required<ParentCalls>[Name]>>

interface PendingCall {
  response?: unknown
}

/** The call or the rows whose response is next in the pipe. */
let pending: PendingCall | undefined

/** The frame of a result's columns. It is sent with the next one, since each write wakes the parent. */
let columnsFrame: readonly Uint8Array[] = []

let hasOutput = false

/** Whether the current execution has sent a part of its result, or changes. */
export const hasSentOutput = (): boolean => hasOutput

export function nextExecution(): Execution {
  hasOutput = false
  finishPendingCall()
  return receive() as Execution
}

/** @throws after a conflict, which must fail the execution. After any other error, the parent kills this process. */
export function call<Name extends keyof ParentCalls>(
  name: Name,
  request: Parameters<Required<ParentCalls>[Name]>[0],
): ResponseOf<Name> {
  return startCall(name, request)()
}

/** Lets the parent work meanwhile. @returns a function that waits for the response, like {@link call} */
export function startCall<Name extends keyof ParentCalls>(
  name: Name,
  request: Parameters<Required<ParentCalls>[Name]>[0],
): () => ResponseOf<Name> {
  hasOutput ||= name === 'write'
  send({ type: 'call', name, request })
  const started: PendingCall = {}
  pending = started
  return () => {
    if (pending === started) finishPendingCall()
    if (started.response instanceof Error) throw started.response
    return started.response as ResponseOf<Name>
  }
}

function finishPendingCall(): void {
  if (pending !== undefined) pending.response = receive()
  pending = undefined
}

/** Blocks until the client has taken the previous rows. */
export function emit(event: ResultEvent): void {
  hasOutput = true
  if (event.type === 'columns') columnsFrame = frameOf(event)
  else {
    send(event)
    pending = {}
  }
}

export function send(message: EngineMessage): void {
  // The last message needs no response, so it need not wait for the parent.
  if (message.type === 'call' || message.type === 'rows') finishPendingCall()
  const buffers = [...columnsFrame, ...frameOf(message)]
  columnsFrame = []
  let written = writevSync(engineFd, buffers)
  for (const bytes of buffers) {
    while (written < bytes.length) written += writeSync(engineFd, bytes, written)
    written -= bytes.length
  }
}

/** Ends the process at once. `process.exit` would wait for DuckDB's threads. */
export function terminate(): void {
  process.kill(process.pid, 'SIGKILL')
}

function receive(): unknown {
  return messageOf(read(read(4).readUInt32BE()))
}

function read(length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length)
  for (let at = 0; at < length; ) {
    const count = readSync(engineFd, bytes, at, length - at, null)
    if (count === 0) terminate()
    at += count
  }
  return bytes
}
