// Moves the hashing, the encryption and the socket writes of large uploads to a worker thread, if their bytes are in
// shared memory (`shared-slabs.ts`). Credentials, signatures, retries, hedging and statistics stay in `s3-client.ts`.
//
// It is only a fast path. The calling thread does the work for any other body, while the worker starts, and for a
// minute after it has failed.

import tls from 'node:tls'
import type { Worker } from 'node:worker_threads'
import { joinAdjacent } from '../../wire/bytes/join-bytes.ts'
import type { Entry } from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import type { Clock } from '../ports/ports.ts'
import { isInSlab, retainSlabs } from '../shared-slabs.ts'
import { type HttpClient, HttpError, type HttpRequest, type HttpResponse } from './http-client.ts'
import { checksumHeaderOf, hashOf } from './signature.ts'

export interface UploadWorkerFactory {
  /** Starts `upload-worker.ts` with this `workerData`. */
  readonly start: (settings: UploadSettings) => Worker
  /** Called when the thread cannot start or connect, or has ended unexpectedly. */
  readonly onError: (error: Error) => void
}

export interface UploadSettings {
  readonly isSecure: boolean
  readonly ca: string | undefined
  readonly tlsDefaults: Pick<
    typeof tls,
    'DEFAULT_MIN_VERSION' | 'DEFAULT_MAX_VERSION' | 'DEFAULT_CIPHERS' | 'DEFAULT_ECDH_CURVE'
  >
}

export type UploadCall = { readonly body: Entry } & (
  | { readonly kind: 'hash' | 'checksum' }
  | { readonly kind: 'send'; readonly request: Omit<HttpRequest, 'body' | 'onProgress'> }
)

export interface UploadMessage {
  readonly id: number
  readonly call: UploadCall | 'abort'
}

interface Outcome {
  readonly result?: unknown
  readonly failure?: Pick<HttpError, 'message' | 'wasSent' | 'code'>
}

export type UploadReply = 'ready' | (Outcome & { readonly id: number })

interface UploadThreadOptions {
  /** Sends the requests that the worker does not. */
  readonly http: Pick<HttpClient, 'isSecure' | 'send'>
  readonly ca: string | undefined
  readonly factory: UploadWorkerFactory | undefined
  readonly clock: Pick<Clock, 'now'>
}

/** A mirror with little traffic is not worth the memory of a thread. */
const bodyBytesMin = 256 << 10
const restartDelayMs = 60_000

/** The thread starts with the first large body, and keeps the process alive only while it has calls. */
export class UploadThread {
  private readonly options: UploadThreadOptions
  private readonly pending = new Map<number, (outcome: Outcome) => void>()
  private worker: Worker | undefined
  private isReady = false
  private isClosed = false
  /** Why the worker is ending. */
  private failure: Error | undefined
  private startAt = Number.NEGATIVE_INFINITY
  private nextId = 0

  constructor(options: UploadThreadOptions) {
    this.options = options
  }

  /** Like `hashOf`. */
  async hash(body: Entry): Promise<string> {
    const { result } = await this.call({ kind: 'hash', body })
    return (result as string | undefined) ?? hashOf(body)
  }

  /** Like `checksumHeaderOf`. */
  async checksumHeader(body: Entry): Promise<Readonly<Record<string, string>>> {
    const { result } = await this.call({ kind: 'checksum', body })
    return (result as Record<string, string> | undefined) ?? checksumHeaderOf(body)
  }

  /** Like `HttpClient.send`, but the worker does not call `onProgress`. @throws {HttpError} */
  async send(sent: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    const { body, onProgress: _, ...request } = sent
    const { result, failure } = await this.call({ kind: 'send', request, body }, signal)
    if (result !== undefined) return result as HttpResponse
    if (failure === undefined) return this.options.http.send(sent, signal)
    const error = new HttpError(failure.message, failure.wasSent, failure)
    if (error.wasSent || error.code === undefined) throw error
    // The worker lacks the process's flags and preloaded modules, which a connection may need.
    const response = await this.options.http.send(sent, signal)
    this.failure = this.worker && error
    this.isReady = false
    void this.worker?.terminate()
    return response
  }

  /** Ends the thread, which fails its requests. */
  async close(): Promise<void> {
    this.isClosed = true
    this.isReady = false
    await this.worker?.terminate()
  }

  private async call(call: UploadCall, signal?: AbortSignal): Promise<Outcome> {
    if (entryBytes(call.body) < bodyBytesMin || !call.body.some(isInSlab)) return {}
    this.worker ??= this.start()
    const { worker, pending } = this
    if (worker === undefined || !this.isReady || signal?.aborted) return {}
    const id = this.nextId++
    const post = (call: UploadMessage['call']): void => worker.postMessage({ id, call }, [])
    const abort = (): void => post('abort')
    const body = joinAdjacent(call.body)
    post({ ...call, body })
    // The thread may read the body until it responds, even if another attempt has succeeded meanwhile.
    const release = retainSlabs(body)
    signal?.addEventListener('abort', abort)
    worker.ref()
    const outcome = await new Promise<Outcome>(resolve => pending.set(id, resolve))
    pending.delete(id)
    // A worker that is ending stays referenced, because `close` waits for it.
    if (pending.size === 0 && this.isReady) worker.unref()
    signal?.removeEventListener('abort', abort)
    release()
    return outcome
  }

  private start(): Worker | undefined {
    const { factory, clock, http, ca } = this.options
    if (factory === undefined || this.isClosed || clock.now() < this.startAt) return undefined
    let worker: Worker
    try {
      worker = factory.start({ isSecure: http.isSecure, ...tlsSettings(ca) })
    } catch (error) {
      this.onEnded(error as Error)
      return undefined
    }
    worker.on('message', (reply: UploadReply) => {
      if (reply === 'ready') this.isReady = !this.isClosed
      else this.pending.get(reply.id)?.(reply)
    })
    worker.on('error', (error: Error) => {
      this.failure = error
    })
    worker.on('exit', code =>
      this.onEnded(this.failure ?? new Error(`it exited with code ${code}`)),
    )
    worker.unref()
    return worker
  }

  private onEnded(error: Error): void {
    const { factory, clock } = this.options
    this.worker = undefined
    this.failure = undefined
    this.isReady = false
    this.startAt = clock.now() + restartDelayMs
    const message = `the upload thread has ended: ${error.message}`
    for (const resolve of this.pending.values())
      resolve({ failure: { message, wasSent: true, code: undefined } })
    if (!this.isClosed) factory?.onError(error)
  }
}

/** Flags and applications can restrict these, but only for their own thread. */
function tlsSettings(ca: string | undefined): Omit<UploadSettings, 'isSecure'> {
  const { DEFAULT_MIN_VERSION, DEFAULT_MAX_VERSION, DEFAULT_CIPHERS, DEFAULT_ECDH_CURVE } = tls
  return {
    ca: ca ?? tls.getCACertificates().join('\n'),
    tlsDefaults: { DEFAULT_MIN_VERSION, DEFAULT_MAX_VERSION, DEFAULT_CIPHERS, DEFAULT_ECDH_CURVE },
  }
}
