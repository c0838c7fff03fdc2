// The engine's end of the pipe (../messages.ts). All of it blocks.

import { readSync, writeSync } from 'node:fs'
import { deserialize } from 'node:v8'
import {
  type EngineMessage,
  engineFd,
  frameOf,
  type Job,
  type ParentCalls,
  type ResultEvent,
} from '../messages.ts'

export function nextJob(): Job {
  return receive() as Job
}

/** @throws after a conflict, which must fail the job. After any other error, the parent kills this process. */
export function call<Name extends keyof ParentCalls>(
  name: Name,
  request: Parameters<ParentCalls[Name]>[0],
): Awaited<ReturnType<ParentCalls[Name]>> {
  send({ type: 'call', name, request })
  const response = receive()
  if (response instanceof Error) throw response
  return response as Awaited<ReturnType<ParentCalls[Name]>>
}

/** Blocks while the client is slow. */
export function emit(event: ResultEvent): void {
  send(event)
  receive()
}

export function send(message: EngineMessage): void {
  for (const bytes of frameOf(message))
    for (let at = 0; at < bytes.length; ) at += writeSync(engineFd, bytes, at)
}

/** Ends the process at once. `process.exit` would wait for DuckDB's threads. */
export function terminate(): void {
  process.kill(process.pid, 'SIGKILL')
}

function receive(): unknown {
  return deserialize(read(read(4).readUInt32BE()))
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
