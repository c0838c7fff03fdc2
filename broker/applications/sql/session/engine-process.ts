// Runs DuckDB in a child process (duckdb/main.ts), so that a statement that crashes or hangs costs only itself.
//
// The process stores nothing. An execution that does not run to its end, for whatever reason, therefore kills it, and
// the next execution starts another.

import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { abortable } from '../../../../wire/async/abortable.ts'
import { onAbort } from '../../../../wire/async/on-abort.ts'
import type { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { packageRoot } from '../../../core/host/package-version.ts'
import { loaderFlags } from '../../../core/host/plug-n-play.ts'
import { isOutOfMemory, outOfMemory, spawnConfined, sqlFrameBytesMax } from './confinement.ts'
import { sqlError, sqlStates } from './errors.ts'
import { frameOf, messageOf } from './frames.ts'
import { requireDuckDb } from './installation.ts'
import {
  type EngineMessage,
  type Execution,
  type ExecutionResult,
  engineFd,
  type ParentCalls,
  type ResultEvent,
} from './messages.ts'

export interface Engine {
  /** Runs one execution. Returning early cancels it. @throws the reason of `signal`, or the error of a call */
  run(
    execution: Execution,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, ExecutionResult>
}

export interface EngineOptions {
  /** No files, one thread, and the limits of confinement.ts. Otherwise it has the user's files and cores. */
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
  /** Set while a large message is being received or consumed. */
  releaseFrame?: (() => void) | undefined
}

const stderrLengthMax = 1000
const largeFrameBytes = 4 << 20
/**
 * How long a large message keeps its reservation once the consumer has it. Its copies are garbage by then, or count as
 * a response. The rows themselves stay while the client pauses, but only one message for each engine.
 */
const frameHoldMs = 1000
/** Batches count as external memory, which would trigger frequent major GCs of a small heap. */
const nodeFlags = ['--initial-old-space-size=128', '--no-parallel-scavenge']
/**
 * In KiB: half of the usual 8 MiB of a main thread. Syntax trees are walked recursively, and V8's default is too small
 * for the depth that DuckDB's parser accepts.
 */
const stackFlags = process.platform === 'win32' ? [] : ['--stack-size=4000']

/** Runs one execution at a time, or throws SQL_UNAVAILABLE. While idle, it does not keep the parent alive. */
export class EngineProcess implements Engine {
  private readonly options: EngineOptions
  private readonly frameMemory: WeightedSemaphore | undefined
  private running: Running | undefined

  /** A large message holds its size of `frameMemory` until it has been consumed, or for `frameHoldMs`. */
  constructor(options: EngineOptions, frameMemory?: WeightedSemaphore) {
    this.options = options
    this.frameMemory = frameMemory
  }

  async *run(
    execution: Execution,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, ExecutionResult> {
    signal?.throwIfAborted()
    const running = this.running ?? this.start()
    const send = (message: unknown): void => {
      running.pipe.cork()
      for (const bytes of frameOf(message)) running.pipe.write(bytes)
      running.pipe.uncork()
    }
    const stop = (): void => this.stop(running)
    // Also while the consumer is not reading.
    onAbort(signal, stop)
    const { isConfined, memoryBytes } = this.options
    let isIdle = false
    let conflict: LogloomError | undefined
    // The execution fails and the process stays. Otherwise its start would delay each retry, which might conflict
    // forever.
    const passConflict = (error: unknown): Error => {
      if (!(error instanceof LogloomError) || error.code !== 'CONFLICT') throw error
      conflict = error
      return new Error(error.message)
    }
    try {
      keepAlive(running.child, true)
      send(execution)
      for (;;) {
        releaseFrame(running)
        const { value: message } = await abortable(running.messages.next(), signal)
        isIdle = message.type === 'done' || message.type === 'failed'
        if (conflict !== undefined) throw conflict
        if (message.type === 'done') return message.result
        if (message.type === 'failed') {
          if (!isConfined || message.error['sqlState'] !== sqlStates.outOfMemory)
            throw LogloomError.fromWire(message.error)
          // Its allocator may keep the memory.
          stop()
          throw outOfMemory(memoryBytes)
        }
        if (message.type === 'call') {
          const response = (calls as Required<ParentCalls>)[message.name](message.request as never)
          send(await abortable<unknown>(response, signal).catch(passConflict))
        } else {
          const timer =
            running.releaseFrame && setTimeout(releaseFrame, frameHoldMs, running).unref()
          yield message
          clearTimeout(timer)
          // The engine has computed one chunk ahead, and waits for this before it sends that.
          if (message.type === 'rows') send(undefined)
        }
      }
    } finally {
      signal?.removeEventListener('abort', stop)
      releaseFrame(running)
      if (isIdle) keepAlive(running.child, false)
      else stop()
    }
  }

  /** Starts the process ahead of the first execution. @throws SQL_UNAVAILABLE */
  prestart(): void {
    if (this.running === undefined) keepAlive(this.start().child, false)
  }

  get isRunning(): boolean {
    return this.running !== undefined
  }

  close(): void {
    if (this.running !== undefined) this.stop(this.running)
  }

  private start(): Running {
    requireDuckDb()
    const main = join(packageRoot(), 'dist/broker/applications/sql/duckdb/main.js')
    const loader = this.options.isConfined ? loaderFlags() : []
    const args = [...nodeFlags, ...stackFlags, ...loader, main, JSON.stringify(this.options)]
    const stdio: StdioOptions = ['pipe', 'ignore', 'pipe', 'pipe']
    // With this variable, Node parses all root certificates when it starts. The engine makes no TLS connections.
    const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined }
    const child = this.options.isConfined
      ? spawnConfined(args, stdio, this.options.memoryBytes)
      : // In its own process group, so that a terminal's Ctrl-C reaches only the parent.
        spawn(process.execPath, args, { stdio, detached: true, env })
    const pipe = child.stdio[engineFd] as Duplex
    const reserve = async (bytes: number): Promise<void> => {
      running.releaseFrame ??= await this.frameMemory?.acquire(bytes)
      if (pipe.destroyed) releaseFrame(running)
    }
    const running: Running = {
      child,
      pipe,
      messages: messagesOf(child, pipe, this.options, reserve),
    }
    child.on('close', () => this.stop(running))
    this.running = running
    return running
  }

  private stop(running: Running): void {
    running.child.kill('SIGKILL')
    running.pipe.destroy()
    releaseFrame(running)
    if (this.running === running) this.running = undefined
  }
}

function releaseFrame(running: Running): void {
  running.releaseFrame?.()
  running.releaseFrame = undefined
}

function keepAlive(child: ChildProcess, isKept: boolean): void {
  for (const handle of [child, ...(child.stdio as readonly unknown[] as (Socket | null)[])])
    if (isKept) handle?.ref()
    else handle?.unref()
}

/** @throws SQL_ERROR when the process ends */
function messagesOf(
  child: ChildProcess,
  pipe: Duplex,
  { isConfined, memoryBytes }: EngineOptions,
  reserve: (bytes: number) => Promise<void>,
): AsyncGenerator<EngineMessage, never> {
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
    const bytesMax = isConfined ? sqlFrameBytesMax : Number.POSITIVE_INFINITY
    try {
      for await (const chunk of pipe as AsyncIterable<Buffer>) {
        chunks.push(chunk)
        buffered += chunk.length
        while (buffered >= needed) {
          const bytes = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
          needed = 4 + bytes.readUInt32BE()
          chunks = [bytes]
          if (buffered < needed) break
          // A view would keep the whole of a large message in memory.
          chunks = [
            needed > largeFrameBytes ? Buffer.from(bytes.subarray(needed)) : bytes.subarray(needed),
          ]
          yield messageOf(bytes.subarray(4, needed)) as EngineMessage
          buffered -= needed
          needed = 4
        }
        if (needed > bytesMax) break
        if (needed > largeFrameBytes) await reserve(needed)
      }
    } catch {
      child.kill('SIGKILL')
    }
    if (needed > bytesMax)
      throw sqlError(
        'programLimitExceeded',
        `a row or a write has ${needed} bytes, the limit is ${bytesMax} (sqlFrameBytesMax)`,
        'select smaller values, or use `logloom sql`',
      )
    const reason = await ended
    throw isConfined && isOutOfMemory(child, reason)
      ? outOfMemory(memoryBytes)
      : sqlError(
          'internalError',
          `the SQL engine ended: ${reason}`,
          'run the statement again; report a bug if this recurs',
        )
  })()
}
