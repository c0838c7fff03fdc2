// The definition of a Kafka API (its key, versions, and request and response schemas), and its serialization.

import { runSliced, yieldIfNeeded } from '../../async/time-slice.ts'
import { KafkaReader } from './reader.ts'
import { type Fields, struct, type Type } from './types.ts'
import { KafkaWriter } from './writer.ts'

/**
 * Precedes every request: `i16 API key · i16 version · i32 correlation id · nullable string client id`, and tagged
 * fields in flexible versions.
 */
export interface RequestHeader {
  readonly key: number
  readonly version: number
  readonly correlationId: number
  readonly clientId: string | null
}

/** A server reads `Request` and writes `Response`; a client writes `Sent` and reads `Received`. */
export interface Api<Request, Response, Sent = never, Received = unknown> {
  readonly key: number
  readonly name: string
  /** First and last version that the schemas describe. */
  readonly versions: readonly [first: number, last: number]
  /** First version with tagged fields. */
  readonly flexibleFrom: number
  readonly request: Type<Request, Sent>
  readonly response: Type<Received, Response>
}

interface ApiDefinition<Q extends Fields, R extends Fields> {
  readonly key: number
  readonly name: string
  readonly versions: readonly [first: number, last: number]
  readonly flexibleFrom?: number
  readonly request: Q
  readonly response: R
}

type StructOf<F extends Fields> = ReturnType<typeof struct<F>>
type Read<F extends Fields> = ReturnType<StructOf<F>['read']>
type Written<F extends Fields> = Parameters<StructOf<F>['write']>[1]

export function api<Q extends Fields, R extends Fields>(
  definition: ApiDefinition<Q, R>,
): Api<Read<Q>, Written<R>, Written<Q>, Read<R>> {
  const { request, response, flexibleFrom = Number.POSITIVE_INFINITY } = definition
  return { ...definition, flexibleFrom, request: struct(request), response: struct(response) }
}

/** The type of a parsed request. */
export type RequestOf<A> = A extends Api<infer Q, never> ? Q : never
/** The type of a response to write. */
export type ResponseOf<A> = A extends Api<unknown, infer R> ? R : never

/** Reads the fields that all versions of the request header have in common. */
export function readHeader(bytes: Uint8Array): RequestHeader {
  const reader = new KafkaReader(bytes, 0, false)
  return {
    key: reader.int16(),
    version: reader.int16(),
    correlationId: reader.int32(),
    clientId: reader.plainString(),
  }
}

/** Parses a whole request. Like Kafka, it ignores trailing bytes, which some clients send. @throws KafkaFormatError */
export function readRequest<Q>(
  api: Api<Q, never>,
  { version }: RequestHeader,
  bytes: Uint8Array,
): Q {
  return api.request.read(readerOf(api, version, bytes))
}

/**
 * Parses a potentially large request in time slices. `reserve` is called with the number of elements so far and can
 * delay the rest.
 * @throws KafkaFormatError, and any error from `reserve`
 */
export function readLargeRequest<Q>(
  api: Api<Q, never>,
  { version }: RequestHeader,
  bytes: Uint8Array,
  reserve: (elements: number) => Promise<void> | undefined = () => undefined,
): Q | Promise<Q> {
  const reader = readerOf(api, version, bytes)
  const { request } = api
  if (request.readSteps === undefined) return request.read(reader)
  const steps = request.readSteps(reader)
  const first = steps.next()
  return first.done === true ? first.value : finishReading(steps, () => reserve(reader.elements))
}

async function finishReading<Q>(
  steps: Generator<void, Q, void>,
  reserve: () => Promise<void> | undefined,
): Promise<Q> {
  for (;;) {
    const wait = reserve() ?? yieldIfNeeded()
    if (wait !== undefined) await wait
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** A reader positioned after the header. */
function readerOf(
  { flexibleFrom }: Api<unknown, never>,
  version: number,
  bytes: Uint8Array,
): KafkaReader {
  const flexible = version >= flexibleFrom
  const reader = new KafkaReader(bytes, version, flexible)
  reader.skip(8)
  // The client id.
  reader.skip(Math.max(0, reader.int16()))
  if (flexible) skipTags(reader)
  return reader
}

function skipTags(reader: KafkaReader): void {
  for (let tags = reader.tagCount(); tags > 0; tags--) {
    reader.uvarint()
    reader.skip(reader.uvarint())
  }
}

const apiVersionsKey = 18
/** The Metadata response of a large cluster has an element for each replica. */
const responseElementsMax = 10_000_000

/** Serializes a request, including its length prefix, into chunks. */
export function writeRequest<S>(
  api: Api<unknown, never, S>,
  { version, correlationId, clientId }: Omit<RequestHeader, 'key'>,
  value: S,
): readonly Uint8Array[] {
  const writer = new KafkaWriter(version, version >= api.flexibleFrom, true)
  writer.int16(api.key)
  writer.int16(version)
  writer.int32(correlationId)
  const name = clientId === null ? undefined : Buffer.from(clientId)
  writer.int16(name?.length ?? -1)
  if (name !== undefined) writer.raw(name)
  if (writer.flexible) writer.uvarint(0)
  api.request.write(writer, value)
  return writer.chunks()
}

/** Parses a response that starts with its correlation id. @throws KafkaFormatError */
export function readResponse<R>(
  api: Api<unknown, never, never, R>,
  version: number,
  bytes: Uint8Array,
): R {
  const reader = new KafkaReader(bytes, version, version >= api.flexibleFrom, responseElementsMax)
  reader.skip(4)
  if (reader.flexible && api.key !== apiVersionsKey) skipTags(reader)
  return api.response.read(reader)
}

/** Serializes a response, including its length prefix, into chunks. */
export function writeResponse<R>(
  api: Api<unknown, R>,
  header: RequestHeader,
  value: R,
): readonly Uint8Array[] {
  const writer = writerOf(api, header)
  api.response.write(writer, value)
  return writer.chunks()
}

/** Like {@link writeResponse}, in time slices. */
export async function writeLargeResponse<R>(
  api: Api<unknown, R>,
  header: RequestHeader,
  value: R,
): Promise<readonly Uint8Array[]> {
  const writer = writerOf(api, header)
  const { response } = api
  if (response.writeSteps === undefined) response.write(writer, value)
  else await runSliced(response.writeSteps(writer, value))
  return writer.chunks()
}

/** True if the response has enough elements to be serialized in time slices. */
export function isLargeResponse(response: object): boolean {
  let elements = 0
  for (const list of Object.values(response) as readonly unknown[]) {
    if (!Array.isArray(list)) continue
    elements += list.length
    if (elements > largeResponseElements) return true
    for (const item of list as readonly unknown[]) {
      if (typeof item !== 'object' || item === null) break
      const inner = (Object.values(item) as readonly unknown[]).filter(Array.isArray)
      // Stop early: the elements are alike, most have no nested lists, and small responses are common.
      if (inner.length === 0) break
      for (const { length } of inner) elements += length
    }
    if (elements > largeResponseElements) return true
  }
  return false
}

const largeResponseElements = 500

function writerOf(
  { flexibleFrom, key }: Api<unknown, never>,
  { correlationId, version }: RequestHeader,
): KafkaWriter {
  const writer = new KafkaWriter(version, version >= flexibleFrom, true)
  writer.int32(correlationId)
  // ApiVersions always uses header v0, because the client does not know the broker's versions yet.
  if (writer.flexible && key !== apiVersionsKey) writer.uvarint(0)
  return writer
}
