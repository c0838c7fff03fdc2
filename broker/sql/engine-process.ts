// Runs DuckDB in a child process (engine/main.ts), so that a statement that crashes or hangs costs only itself.
//
// The process stores nothing. A job that does not run to its end, for whatever reason, therefore kills it, and the next
// job starts another.

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { deserialize } from 'node:v8'
import { abortable } from '../../wire/async/abortable.ts'
import { onAbort } from '../../wire/async/on-abort.ts'
import { LogloomError } from '../../wire/errors.ts'
import { sqlError } from './errors.ts'
import { packageRoot, requireDuckDb } from './installation.ts'
import {
  type EngineMessage,
  engineFd,
  frameOf,
  type Job,
  type JobResult,
  type ParentCalls,
  type ResultEvent,
} from './messages.ts'

export interface Engine {
  /** Runs one job. Returning early cancels it. @throws the reason of `signal`, or the error of a call */
  run(job: Job, calls: ParentCalls, signal?: AbortSignal): AsyncGenerator<ResultEvent, JobResult>
}

export interface EngineOptions {
  /** No files, one thread and an empty environment. Otherwise the engine has the user's files and processors. */
  readonly isConfined: boolean
  /** DuckDB's `memory_limit`. Default: its own. */
  readonly memoryBytes?: number | undefined
  readonly threads?: number | undefined
  /** Reads all records whatever the conditions, for testing pushdown. */
  readonly isPushdownDisabled?: boolean | undefined
}

interface Running {
  readonly child: ChildProcess
  readonly pipe: Duplex
  readonly messages: AsyncGenerator<EngineMessage, never>
}

const stderrLengthMax = 1000

/** Runs one job at a time. */
export class EngineProcess implements Engine {
  private readonly options: EngineOptions
  private running: Running | undefined

  constructor(options: EngineOptions) {
    this.options = options
  }

  async *run(
    job: Job,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, JobResult> {
    signal?.throwIfAborted()
    const running = this.running ?? this.start()
    const send = (message: unknown): void => {
      for (const bytes of frameOf(message)) running.pipe.write(bytes)
    }
    const stop = (): void => this.stop(running)
    // Also while the consumer is not reading.
    onAbort(signal, stop)
    let isIdle = false
    try {
      send(job)
      for (;;) {
        const { value: message } = await abortable(running.messages.next(), signal)
        isIdle = message.type === 'done' || message.type === 'failed'
        if (message.type === 'done') return message.result
        if (message.type === 'failed') throw LogloomError.fromWire(message.error)
        if (message.type === 'call')
          send(await abortable<unknown>(calls[message.name](message.request as never), signal))
        else {
          // The engine computes one chunk ahead.
          send(undefined)
          yield message
        }
      }
    } finally {
      signal?.removeEventListener('abort', stop)
      if (!isIdle) stop()
    }
  }

  get isRunning(): boolean {
    return this.running !== undefined
  }

  close(): void {
    if (this.running !== undefined) this.stop(this.running)
  }

  private start(): Running {
    requireDuckDb()
    const main = join(packageRoot(), 'dist/broker/sql/engine/main.js')
    const child = spawn(process.execPath, [main, JSON.stringify(this.options)], {
      env: this.options.isConfined ? {} : process.env,
      stdio: ['pipe', 'ignore', 'pipe', 'pipe'],
    })
    const pipe = child.stdio[engineFd] as Duplex
    const running = { child, pipe, messages: messagesOf(child, pipe) }
    child.on('close', () => this.stop(running))
    this.running = running
    return running
  }

  private stop(running: Running): void {
    running.child.kill('SIGKILL')
    running.pipe.destroy()
    if (this.running === running) this.running = undefined
  }
}

/** @throws SQL_ERROR when the process ends */
function messagesOf(child: ChildProcess, pipe: Duplex): AsyncGenerator<EngineMessage, never> {
  let stderr = ''
  child.stderr?.on('data', (chunk: Buffer) => {
    stderr = (stderr + chunk.toString()).slice(0, stderrLengthMax)
  })
  const ended = new Promise<string>(resolve => {
    child.on('error', error => resolve(error.message))
    child.on('close', (code, signal) =>
      resolve(`${signal ?? `exit code ${code}`} ${stderr}`.trim()),
    )
  })
  // A broken pipe means that the process has ended, and `ended` has the better reason.
  pipe.on('error', () => child.kill('SIGKILL'))
  return (async function* () {
    let chunks: Buffer[] = []
    let buffered = 0
    let needed = 4
    try {
      for await (const chunk of pipe as AsyncIterable<Buffer>) {
        chunks.push(chunk)
        buffered += chunk.length
        while (buffered >= needed) {
          const bytes = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
          needed = 4 + bytes.readUInt32BE()
          chunks = [bytes]
          if (buffered < needed) break
          yield deserialize(bytes.subarray(4, needed)) as EngineMessage
          chunks = [bytes.subarray(needed)]
          buffered -= needed
          needed = 4
        }
      }
    } catch {
      child.kill('SIGKILL')
    }
    throw sqlError('internalError', `the SQL engine ended: ${await ended}`)
  })()
}
