// Signs S3 requests with AWS Signature Version 4 in the `Authorization` header.
//
// Every header that we set is signed. If a proxy drops `If-None-Match`, the request is therefore rejected instead of
// overwriting an object. The time is passed in; `Date` only formats it.

import { createHash, getFips, type Hash, subtle } from 'node:crypto'
import aws4 from 'aws4'
import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { TimeSlicer } from '../../wire/async/time-slice.ts'
import { entryBytes, entryCrc } from '../entry-size.ts'

export interface S3Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** For temporary credentials. */
  readonly sessionToken?: string
  /** Where they come from, for messages: `AWS_ACCESS_KEY_ID`, `profile logs in /etc/aws`. */
  readonly source: string
  /** The region to try first if the address names none. */
  readonly region?: string
  /** When they must be reloaded, in ms since 1970. */
  readonly expiresAtMs?: number
}

export interface SignableRequest {
  readonly method: string
  readonly host: string
  /** Encoded with {@link encodePath}. */
  readonly path: string
  /** From {@link encodeQuery}. */
  readonly query: string
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>
  /** SHA-256 of the body in hex, or {@link unsignedBody}. */
  readonly bodyHash: string
}

/** Replaces the body hash when TLS protects the body. */
export const unsignedBody = 'UNSIGNED-PAYLOAD'
export const emptyBodyHash = createHash('sha256').digest('hex')

/** Bytes hashed per time slice: about 2 ms. */
const sliceBytes = 1 << 20
/** A call of `update` costs about as much as hashing this many bytes. A block may consist of thousands of entries. */
const callCostBytes = 1024

/** Returns the request's headers plus the signature headers, without `host`. `atMs` is in ms since 1970. */
export function signedHeaders(
  request: SignableRequest,
  credentials: S3Credentials,
  region: string,
  atMs: number,
): Record<string, string> {
  const { method, host, path, query, bodyHash } = request
  const headers: Record<string, string> = {
    ...request.headers,
    'x-amz-content-sha256': bodyHash,
    'x-amz-date': formatSigningTime(atMs),
  }
  if (credentials.sessionToken !== undefined)
    headers['x-amz-security-token'] = credentials.sessionToken
  const target = { service: 's3', region, method, host, path: `${path}?${query}` }
  // By default, aws4 leaves out this one header.
  const options = { ...target, headers, extraHeadersToInclude: { range: true } }
  const signed = aws4.sign(options, credentials)
  return { ...headers, authorization: String(signed.headers?.['Authorization']) }
}

/** `atMs` is in ms since 1970. */
export function formatSigningTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/[:-]|\.\d+/g, '')
}

export function encodePath(path: string): string {
  return path.split('/').map(encode).join('/')
}

export function encodeQuery(query: Readonly<Record<string, string>>): string {
  return Object.entries(query)
    .map(pair => pair.map(encode).join('='))
    .join('&')
}

/** Web Crypto needs contiguous bytes and copies them, so it gets one body at a time, from a reused buffer. */
const largeHashes = new SerialQueue()
let joinBuffer: WeakRef<Buffer<ArrayBuffer>> | undefined

/** SHA-256 in hex. Large bodies are hashed in the thread pool: the slices of concurrent uploads would add up. */
export async function hashOf(body: readonly Uint8Array[]): Promise<string> {
  const length = entryBytes(body)
  if (length < sliceBytes) return (await digestOf(createHash('sha256'), body)).toString('hex')
  return largeHashes.run(async () => {
    const reused = joinBuffer?.deref()
    const joined =
      reused !== undefined && reused.length >= length ? reused : Buffer.allocUnsafeSlow(length)
    joinBuffer = new WeakRef(joined)
    // Building the body and each copy of it take milliseconds, so they get separate iterations of the event loop.
    await nextIteration()
    let at = 0
    for (const buffer of body) {
      joined.set(buffer, at)
      at += buffer.length
    }
    await nextIteration()
    return Buffer.from(await subtle.digest('SHA-256', joined.subarray(0, length))).toString('hex')
  })
}

/**
 * The checksum header for a body. S3 requires one for DeleteObjects, and for PutObject in a bucket with Object Lock.
 * Content-MD5 is the most widely supported, but MD5 is unavailable in FIPS mode.
 */
export async function checksumHeaderOf(
  body: readonly Uint8Array[],
): Promise<Readonly<Record<string, string>>> {
  const [name, algorithm] =
    getFips() === 1 ? ['x-amz-checksum-sha256', 'sha256'] : ['content-md5', 'md5']
  return { [name]: (await digestOf(createHash(algorithm), body)).toString('base64') }
}

/** A cheaper alternative to {@link checksumHeaderOf} for PutObject, which some stores reject. */
export function crcHeaderOf(body: readonly Uint8Array[]): Readonly<Record<string, string>> {
  const crc = Buffer.alloc(4)
  crc.writeUInt32BE(entryCrc(body))
  return { 'x-amz-checksum-crc32': crc.toString('base64') }
}

function nextIteration(): Promise<void> {
  return new Promise(resolve => setImmediate(resolve))
}

/** Yields to the event loop after each slice. */
async function digestOf(hash: Hash, body: readonly Uint8Array[]): Promise<Buffer> {
  const clock = { now: () => 0, sleep: nextIteration }
  const slicer = new TimeSlicer(clock, { msMax: Infinity, costMax: sliceBytes })
  // The caller has just passed over all the pieces, in this iteration of the event loop.
  if (body.length * callCostBytes >= sliceBytes) await slicer.next()
  for (const buffer of body)
    for (let at = 0; at < buffer.length; at += sliceBytes / 4) {
      const chunk = buffer.subarray(at, at + sliceBytes / 4)
      hash.update(chunk)
      if (slicer.step(chunk.length + callCostBytes)) await slicer.next()
    }
  return hash.digest()
}

/** Parses a `Date` header into ms since 1970. */
export function parseHttpDate(text: string | undefined): number | undefined {
  const ms = text === undefined ? Number.NaN : Date.parse(text)
  return Number.isNaN(ms) ? undefined : ms
}

function encode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    character => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  )
}
