// Runs the decoder (worker/main.ts) in a child process, because schemas and payloads are untrusted input.
//
// Guarantees: the process starts on first use, has a heap limit and an empty environment, and may only read this
// package and its libraries. If it dies, it is restarted, and only the schema or payload that kills it again fails.

import { type ChildProcess, fork } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { packageRoot } from '../host/package-version.ts'
import { isPlugNPlay } from '../host/plug-n-play.ts'
import type { SchemaSource } from './registry-client.ts'
import { sizeOf } from './schema-cache.ts'
import type { Reader } from './schema-order.ts'
import {
  decodeTimeoutMs,
  type LoadedReader,
  lengthOf,
  type Result,
  responseLength,
  type SchemaCheck,
  type WorkerRequest,
} from './worker/messages.ts'

export interface Payload {
  readonly schema: SchemaSource
  readonly bytes: Uint8Array
  /** Whether the result is the JSON of its `FieldTypes`. The payloads of one call MUST agree. */
  readonly isForTypes?: boolean
  /** The newer schemas, newest first. Payloads with the same schema MUST agree. */
  readonly readers?: readonly Reader[] | undefined
}

const decoderHeapMiB = 256
/** The process is replaced once it has parsed this much, which frees the schemas that are no longer used. */
const loadedBytesMax = 16 << 20
const loadOverheadBytes = 4096
const stderrLengthMax = 1000
const idleMs = 60_000
const killTimeoutMs = 4 * decodeTimeoutMs
/** A schema that cannot be parsed is tried again after this time, since the cause may have been an overload. */
const invalidTtlMs = 30_000
const crashed = `the decoder process crashed or exceeded its heap limit of ${decoderHeapMiB} MiB`

export class DecoderProcess {
  private readonly onCrash: (reason: string) => void
  private readonly queue = new SerialQueue()
  private readonly ownerQueues = new Map<string, SerialQueue>()
  private readonly invalid = new WeakMap<SchemaSource, { error: string; expiresAt: number }>()
  /** The schemas that the current process has parsed, with their handles. */
  private readonly loaded = new Map<SchemaSource, number>()
  private loadedBytes = 0
  private nextHandle = 0
  private child: ChildProcess | undefined
  private idleTimer: NodeJS.Timeout | undefined
  private isClosed = false

  constructor(onCrash: (reason: string) => void) {
    this.onCrash = onCrash
  }

  /** Decodes the first payloads, at least one. Topics take turns, however many requests each has. Never rejects. */
  decode(topic: string, payloads: readonly Payload[]): Promise<readonly Result[]> {
    return this.schedule(
      topic,
      async () => (await this.tryDecode(payloads)) ?? this.isolateCrash(payloads),
    )
  }

  /** Principals take turns with each other and with the topics. Never rejects. @returns JSON, or an error */
  check(principal: string, check: SchemaCheck): Promise<Result> {
    // No topic name has a space.
    return this.schedule(` ${principal}`, () => this.requestOne(check))
  }

  close(): void {
    this.isClosed = true
    this.stop()
  }

  private async schedule<T>(owner: string, work: () => Promise<T>): Promise<T> {
    const queue = this.ownerQueues.getOrInsertComputed(owner, () => new SerialQueue())
    const running = queue.run(() => this.queue.run(() => this.runNow(work)))
    const last = queue.settled()
    const result = await running
    if (queue.settled() === last) this.ownerQueues.delete(owner)
    return result
  }

  private async runNow<T>(work: () => Promise<T>): Promise<T> {
    clearTimeout(this.idleTimer)
    if (this.loadedBytes > loadedBytesMax) this.stop()
    const result = await work()
    this.idleTimer = setTimeout(() => this.stop(), idleMs).unref()
    return result
  }

  /** Decodes one payload at a time, up to the one that crashes the process. */
  private async isolateCrash(payloads: readonly Payload[]): Promise<readonly Result[]> {
    const results: Result[] = []
    const deadline = performance.now() + decodeTimeoutMs
    for (let length = 0; results.length < payloads.length && length < responseLength; ) {
      const [result] = (await this.tryDecode([payloads[results.length] as Payload])) ?? []
      results.push(result ?? { error: crashed })
      if (result === undefined || performance.now() > deadline) break
      length += lengthOf(result)
    }
    return results
  }

  /** @returns undefined after a crash */
  private async tryDecode(payloads: readonly Payload[]): Promise<readonly Result[] | undefined> {
    const valid: Payload[] = []
    const errors: (Result | undefined)[] = []
    const newer = new Map<SchemaSource, readonly Reader[]>()
    for (const { schema, readers } of payloads) if (readers) newer.set(schema, readers)
    const readerSchemas = new Set([...newer.values()].flat().map(({ schema }) => schema))
    for (const schema of readerSchemas)
      if (!this.loaded.has(schema) && (await this.load(schema)) !== undefined)
        readerSchemas.delete(schema)
    for (const payload of payloads) {
      const error = this.loaded.has(payload.schema) ? undefined : await this.load(payload.schema)
      if (error === undefined) valid.push(payload)
      errors.push(error)
    }
    // A crash during a load also drops the schemas before it.
    const needed = [...valid.map(({ schema }) => schema), ...readerSchemas]
    if (needed.some(schema => !this.loaded.has(schema))) return undefined
    const readers = new Map<number, LoadedReader[]>()
    for (const [writer, list] of newer) {
      const loaded = list.filter(({ schema }) => readerSchemas.has(schema))
      if (loaded.length > 0 && this.loaded.has(writer))
        readers.set(
          this.loaded.get(writer) as number,
          loaded.map(({ schema, ...rest }) => ({
            handle: this.loaded.get(schema) as number,
            ...rest,
          })),
        )
    }
    let end = 0
    const decoded =
      valid.length === 0
        ? []
        : await this.request({
            schemas: valid.map(({ schema }) => this.loaded.get(schema) as number),
            ends: valid.map(({ bytes }) => (end += bytes.length)),
            isForTypes: valid[0]?.isForTypes === true,
            readers,
            bytes: Buffer.concat(valid.map(({ bytes }) => bytes)),
          })
    if (decoded === undefined) return undefined
    const results: Result[] = []
    let next = 0
    for (const error of errors) {
      const result = error ?? decoded[next++]
      if (result === undefined) break
      results.push(result)
    }
    return results
  }

  /** @returns the error if the schema cannot be parsed */
  private async load(source: SchemaSource): Promise<Result | undefined> {
    const known = this.invalid.get(source)
    if (known !== undefined && performance.now() < known.expiresAt) return known
    const handle = this.nextHandle++
    const result = await this.requestOne({ load: handle, source })
    if (typeof result === 'string') {
      this.loaded.set(source, handle)
      this.loadedBytes += sizeOf(source) + loadOverheadBytes
      return undefined
    }
    const error = `cannot parse it: ${'error' in result ? result.error : crashed}`
    this.invalid.set(source, { error, expiresAt: performance.now() + invalidTtlMs })
    return { error }
  }

  private async requestOne(message: WorkerRequest): Promise<Result> {
    // The first crash may have had another cause.
    const results = (await this.request(message)) ?? (await this.request(message))
    return results?.[0] ?? { error: crashed }
  }

  /** @returns undefined if the process ended instead of responding */
  private request(message: WorkerRequest): Promise<readonly Result[] | undefined> {
    return new Promise(resolve => {
      const child = this.isClosed ? undefined : (this.child ?? this.start())
      if (child === undefined) return resolve(undefined)
      const timer = setTimeout(() => child.kill('SIGKILL'), killTimeoutMs)
      const settle = (results: unknown): void => {
        clearTimeout(timer)
        child.off('message', settle).off('close', settle).off('error', settle)
        resolve(Array.isArray(results) ? results : undefined)
      }
      child.on('message', settle).on('close', settle).on('error', settle)
      // A send fails if the process has just died, which the `close` event reports.
      if (child.connected) child.send(message, () => {})
    })
  }

  private start(): ChildProcess | undefined {
    try {
      const child = forkWorker()
      const onEnd = (reason: string): void => {
        if (this.child !== child) return
        this.stop()
        this.onCrash(reason)
      }
      child.on('error', error => onEnd(error.message))
      let stderr = ''
      child.stderr?.on('data', (chunk: Buffer) => {
        stderr = (stderr + chunk.toString()).slice(0, stderrLengthMax)
      })
      child.on('close', (code, signal) =>
        onEnd(`${signal ?? `exit code ${code}`} ${stderr}`.trim()),
      )
      this.child = child
    } catch (error) {
      this.onCrash((error as Error).message)
    }
    return this.child
  }

  private stop(): void {
    this.child?.kill('SIGKILL')
    this.child = undefined
    this.loaded.clear()
    this.loadedBytes = 0
  }
}

function forkWorker(): ChildProcess {
  // Yarn's loader needs a worker thread, which could escape the permissions below.
  if (isPlugNPlay) {
    throw new Error(
      "the decoder cannot run with Yarn's Plug'n'Play: set `nodeLinker: node-modules` in .yarnrc.yml",
    )
  }
  const require = createRequire(import.meta.url)
  const manifest = join(packageRoot(), 'package.json')
  const dist = join(packageRoot(), 'dist')
  // The library may be hoisted out of this package, or linked from a store.
  const libraries = require.resolve('@bufbuild/protobuf').replace(/(node_modules).*/, '$1')
  const readable = new Set([dist, manifest, libraries])
  const isStable = process.allowedNodeEnvironmentFlags.has('--permission')
  return fork(join(dist, 'broker/core/schemas/worker/main.js'), {
    execArgv: [
      isStable ? '--permission' : '--experimental-permission',
      ...[...readable].map(path => `--allow-fs-read=${path}`),
      '--no-warnings',
      '--disallow-code-generation-from-strings',
      // A pattern in a JSON Schema can take exponential time.
      '--enable-experimental-regexp-engine-on-excessive-backtracks',
      `--max-old-space-size=${decoderHeapMiB}`,
    ],
    env: {},
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    serialization: 'advanced',
  })
}
