// Sends a request to S3 and retries it until it succeeds, is rejected or times out. The client discovers the bucket's
// region, compensates for clock skew and reloads credentials as needed.
//
// Writes are retried and hedged too, with the same bytes. A caller that uses `If-None-Match` must check `isAmbiguous`,
// because another attempt may have created the object.

import { abortable } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import { StoreError } from '../block/block-store.ts'
import { entryBytes } from '../entry-size.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { type AttemptContext, Hedger } from './hedging.ts'
import { HttpClient, type HttpError, type HttpResponse } from './http-client.ts'
import { regionPattern, type S3Address, targetOf } from './s3-address.ts'
import {
  classifyResponse,
  classifyTransportError,
  regionOf,
  type S3Failure,
  type S3Permission,
} from './s3-error.ts'
import type { S3Outcome, S3Stats } from './s3-stats.ts'
import {
  crcHeaderOf,
  emptyBodyHash,
  encodePath,
  encodeQuery,
  parseHttpDate,
  type S3Credentials,
  signedHeaders,
  unsignedBody,
} from './signature.ts'
import { UploadThread, type UploadWorkerFactory } from './upload-thread.ts'

export interface S3Options {
  /** From `parseS3Address`. */
  readonly address: S3Address
  /** Called for each attempt, and again if the store has rejected the result; see `CredentialCache`. */
  readonly credentials: (rejected?: S3Credentials) => Promise<S3Credentials>
  readonly clock: Clock
  readonly random: Random
  /** PEM certificates of the CAs to trust instead of Node's defaults. */
  readonly ca?: string
  readonly stats?: S3Stats
  /** By default, the client has its own. */
  readonly hedger?: Pick<Hedger, 'run'>
  /** Without it, all requests are sent from this thread. */
  readonly uploadWorker?: UploadWorkerFactory
}

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Without the prefix. Undefined for a request on the bucket. */
  readonly key?: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: readonly Uint8Array[]
  readonly permission: S3Permission
  /** Statuses or error codes, besides 2xx, that are returned instead of thrown. */
  readonly expected?: readonly (number | string)[]
}

export interface S3Response extends HttpResponse {
  /** An earlier attempt of this request may have taken effect. */
  readonly isAmbiguous: boolean
}

export interface S3RetryOptions {
  readonly signal?: AbortSignal | undefined
  /** No attempt starts after this time. */
  readonly retryTimeoutMs?: number
  /** Writes are not hedged, because a probe needs to know which attempt met a condition. */
  readonly isProbe?: boolean
}

/** What an attempt was signed with. A concurrent request may have corrected both since. */
interface Signer {
  readonly credentials: S3Credentials
  readonly region: string
}

type FailedAttempt = {
  readonly failure: S3Failure
  /** Undefined if there was no response. */
  readonly response?: HttpResponse
  readonly cause?: unknown
}
type Attempt = FailedAttempt | { readonly failure?: undefined; readonly response: HttpResponse }

/** Larger objects get a CRC-32 instead of an MD5, which takes ten times the CPU time. */
const crcBytesMin = 256 << 10
const retryTimeoutMsDefault = 2000
const backoff = { baseMs: 50, maxMs: 2000 }
/** The key becomes writable within a second. */
const rewriteBackoff = { baseMs: 50, maxMs: 250 }

export class S3Client {
  readonly address: S3Address
  /** `s3://BUCKET/PREFIX`, for messages. */
  readonly name: string
  /** True once the store has responded to a PUT with 429. Cloudflare R2 allows one write per second to a key. */
  limitsRewrites = false
  private readonly options: S3Options
  private readonly http: HttpClient
  private readonly thread: UploadThread
  private readonly hedger: Pick<Hedger, 'run'>
  private readonly inFlight = new Set<AbortController>()
  private isClosed = false
  private region: string | undefined
  /** How far the store's clock is ahead of ours. Set after a RequestTimeTooSkewed error. */
  private clockOffsetMs = 0
  /** False once the store has rejected a request with a CRC-32, and accepted it without. */
  private acceptsCrc = true

  constructor(options: S3Options) {
    const { address, ca, clock, uploadWorker: factory } = options
    this.options = options
    this.address = address
    const { bucket, prefix, endpoint, region } = address
    this.name = `s3://${bucket}/${prefix}${endpoint === undefined ? '' : ` at ${endpoint}`}`
    this.region = region
    this.hedger = options.hedger ?? new Hedger(clock)
    this.http = new HttpClient(targetOf(address, 'us-east-1').isSecure, ca)
    this.thread = new UploadThread({ http: this.http, ca, factory, clock })
  }

  /** The absolute clock skew; 0 unless the store has rejected a request because of it. */
  get skewMs(): number {
    return Math.abs(this.clockOffsetMs)
  }

  /** @throws {StoreError}, or the signal's reason */
  async send(
    request: S3Request,
    { signal, retryTimeoutMs, isProbe = false }: S3RetryOptions = {},
  ): Promise<S3Response> {
    const { clock, random } = this.options
    const retryDeadline = clock.now() + (retryTimeoutMs ?? retryTimeoutMsDefault)
    if (this.isClosed) throw this.error('failed', 'refused', 'the store is closed')
    signal?.throwIfAborted()
    const stop = new AbortController()
    const abort = (): void => stop.abort(signal?.reason)
    this.inFlight.add(stop)
    signal?.addEventListener('abort', abort)
    let isAmbiguous = false
    try {
      const bodyHash = await this.hash(request.body)
      const isLarge = request.method === 'PUT' && entryBytes(request.body ?? []) >= crcBytesMin
      let hasCrc = isLarge && this.acceptsCrc
      let checked = await this.withBodyHeaders(request, hasCrc)
      for (let attempts = 0, corrections = 0; ; attempts++) {
        const credentials = await abortable(this.options.credentials(), stop.signal)
        const signer = { credentials, region: this.region ?? credentials.region ?? 'us-east-1' }
        const result = await this.attemptHedged(checked, isProbe, stop.signal, context =>
          this.attempt(checked, bodyHash, signer, context),
        )
        isAmbiguous ||= result.isAmbiguous
        if (result.failure === undefined) {
          if (isLarge && !hasCrc) this.acceptsCrc = false
          return { ...result.response, isAmbiguous }
        }
        // Limit the corrections, in case the store keeps rejecting them.
        if (corrections++ < 3 && (await abortable(this.correct(result, signer), stop.signal)))
          continue
        const { failure, cause } = result
        if (hasCrc && mayRejectCrc(result)) {
          hasCrc = false
          checked = await this.withBodyHeaders(request, hasCrc)
          continue
        }
        const isRewrite = request.method === 'PUT' && result.response?.status === 429
        this.limitsRewrites ||= isRewrite
        const delayMs =
          backoffMs(isRewrite ? rewriteBackoff : backoff, attempts) * (0.5 + random.next())
        if (!failure.isTransient || clock.now() + delayMs > retryDeadline)
          throw this.error(failure.reason, 'refused', failure.description, cause)
        await clock.sleep(delayMs, stop.signal)
      }
    } catch (error) {
      // Whatever ended the retries, an earlier attempt may have taken effect.
      if (!isAmbiguous || !(error instanceof StoreError) || error === stop.signal.reason)
        throw error
      throw new StoreError(error.reason, 'unknown', error.message, error.cause)
    } finally {
      this.inFlight.delete(stop)
      signal?.removeEventListener('abort', abort)
    }
  }

  error(
    reason: StoreError['reason'],
    outcome: StoreError['outcome'],
    message: string,
    cause?: unknown,
  ): StoreError {
    return new StoreError(reason, outcome, `${this.name}: ${message}`, cause)
  }

  /** Aborts in-flight requests. */
  async close(): Promise<void> {
    this.isClosed = true
    for (const stop of this.inFlight)
      stop.abort(this.error('failed', 'unknown', 'the store was closed'))
    this.http.close()
    await this.thread.close()
  }

  /** Adds the headers for the body's checksum and encryption. */
  private async withBodyHeaders(request: S3Request, hasCrc: boolean): Promise<S3Request> {
    const { body, method, headers } = request
    const checksum = body && (hasCrc ? crcHeaderOf(body) : await this.thread.checksumHeader(body))
    const encryption = method === 'PUT' ? this.address.encryption : {}
    return { ...request, headers: { ...headers, ...checksum, ...encryption } }
  }

  /** `isAmbiguous`: an attempt that failed or was abandoned may have taken effect. */
  private async attemptHedged(
    { method, body = [] }: S3Request,
    isProbe: boolean,
    signal: AbortSignal,
    send: (context: Pick<AttemptContext, 'signal'>) => Promise<Attempt>,
  ): Promise<Attempt & { readonly isAmbiguous: boolean }> {
    const attempts: { result?: Attempt }[] = []
    const attempt: typeof send = async context => {
      const sent: (typeof attempts)[number] = {}
      attempts.push(sent)
      sent.result = await send(context)
      return sent.result
    }
    const isFinal = ({ failure }: Attempt): boolean => failure === undefined
    const isHedged = method === 'GET' || (method === 'PUT' && !isProbe)
    const result = await (isHedged
      ? this.hedger.run({ uploadBytes: entryBytes(body), signal, attempt, isFinal })
      : attempt({ signal }))
    const isAmbiguous = attempts.some(
      sent => sent.result?.failure?.isAmbiguous ?? sent.result !== result,
    )
    return { ...result, isAmbiguous }
  }

  private async attempt(
    request: S3Request,
    bodyHash: string,
    { credentials, region }: Signer,
    { signal, isHedge = false, onProgress }: Partial<AttemptContext> & { signal: AbortSignal },
  ): Promise<Attempt> {
    const { method, key, body = [], permission, expected = [] } = request
    const target = targetOf(this.address, region)
    const { host } = target
    const path = `${target.path}/${key === undefined ? '' : encodePath(this.address.prefix + key)}`
    const query = encodeQuery(request.query ?? {})
    const atMs = this.options.clock.wall() + this.clockOffsetMs
    const signable = { method, host, path, query, headers: request.headers ?? {}, bodyHash }
    const headers = signedHeaders(signable, credentials, region, atMs)
    const url = query === '' ? path : `${path}?${query}`
    const { stats } = this.options
    let response: HttpResponse
    try {
      response = await this.thread.send(
        { method, host, path: url, headers, body, needsNewConnection: isHedge, onProgress },
        signal,
      )
    } catch (error) {
      const outcome = signal.aborted ? 'canceled' : 'error'
      stats?.count(permission, outcome, (error as HttpError).wasSent ? body : [])
      signal.throwIfAborted()
      return { failure: classifyTransportError(error as HttpError), cause: error }
    }
    const { status } = response
    const failure =
      status < 300
        ? undefined
        : classifyResponse(response, this.address, permission, credentials.source)
    stats?.count(permission, outcomeOf(status, failure), body, response.body)
    if (failure === undefined || expected.includes(status) || expected.includes(failure.code))
      return { response }
    return { failure, response }
  }

  /** Adjusts the region, clock offset or credentials after a rejection. True if an immediate retry may succeed. */
  private async correct(
    { failure, response }: FailedAttempt,
    { credentials: used, region: usedRegion }: Signer,
  ): Promise<boolean> {
    if (response === undefined) return false
    const region = regionOf(response)
    if (region !== undefined && regionPattern.test(region) && region !== usedRegion) {
      // An explicit region is a data residency choice, so do not override it.
      if (this.address.region !== undefined)
        throw this.error('failed', 'refused', `the bucket is in ${region}: use region=${region}`)
      this.region = region
      return true
    }
    if (failure.code === 'RequestTimeTooSkewed') {
      const serverTime = parseHttpDate(response.headers.date)
      if (serverTime === undefined) return false
      this.clockOffsetMs = serverTime - this.options.clock.wall()
      return true
    }
    if (!failure.isCredentialError) return false
    const { accessKeyId, secretAccessKey, sessionToken } = await this.options.credentials(used)
    return (
      accessKeyId !== used.accessKeyId ||
      secretAccessKey !== used.secretAccessKey ||
      sessionToken !== used.sessionToken
    )
  }

  /** TLS already protects the body, so it is not hashed. */
  private hash(body: readonly Uint8Array[] | undefined): Promise<string> | string {
    if (body === undefined) return emptyBodyHash
    return this.http.isSecure ? unsignedBody : this.thread.hash(body)
  }
}

/** Stores that lack `x-amz-checksum-crc32` report an invalid header, a wrong signature or a wrong digest. */
function mayRejectCrc({ failure, response }: FailedAttempt): boolean {
  if (failure.isTransient) return ['BadDigest', 'XAmzContentSHA256Mismatch'].includes(failure.code)
  return [400, 403, 501].includes(response?.status ?? 0)
}

function outcomeOf(status: number, failure: S3Failure | undefined): S3Outcome {
  if (failure === undefined || status === 304) return 'ok'
  if (failure.code === 'NoSuchKey' || status === 416) return 'missing'
  return status === 409 || status === 412 ? 'conflict' : 'error'
}
