// A minimal in-memory S3 server on 127.0.0.1. Tests can override its responses or drop requests.

import { createHash } from 'node:crypto'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Hedger } from '../../../../loglets/s3/hedging.ts'
import '../../no-instance-metadata.ts'

export interface FakeRequest {
  readonly method: string
  /** Without the bucket and its slash. */
  readonly key: string
  readonly query: URLSearchParams
  readonly headers: IncomingMessage['headers']
  readonly body: Buffer
}

export interface FakeResponse {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Buffer
}

/** `drop` closes the connection without a response, `silence` leaves it hanging, and undefined continues normally. */
export type InjectedFault = FakeResponse | 'drop' | 'silence' | undefined

export interface FakeS3 {
  readonly endpoint: string
  readonly objects: Map<string, Buffer>
  readonly requests: FakeRequest[]
  /** Delays each request. */
  latencyMs: number
  /** Called before a request is executed. */
  before: (request: FakeRequest) => InjectedFault
  /** Called after a request is executed. */
  after: (request: FakeRequest) => InjectedFault
  close(): Promise<void>
}

export const bucket = 'logs'

/** Environment of a broker that uses this S3. */
export const fakeS3Env = {
  AWS_ACCESS_KEY_ID: 'made-up',
  AWS_SECRET_ACCESS_KEY: 'made-up-secret',
  AWS_EC2_METADATA_DISABLED: 'true',
} as const

/** For clients whose requests are counted, or whose clock runs faster than the server. */
export const noHedging: Pick<Hedger, 'run'> = {
  run: ({ attempt, signal }) => attempt({ signal, isHedge: false, onProgress: () => {} }),
}

export function errorResponse(status: number, code: string, more = ''): FakeResponse {
  return { status, body: `<Error><Code>${code}</Code><Message>said</Message>${more}</Error>` }
}

export async function startFakeS3(): Promise<FakeS3> {
  const objects = new Map<string, Buffer>()
  const serve = async (incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    const pieces: Buffer[] = []
    for await (const piece of incoming as AsyncIterable<Buffer>) pieces.push(piece)
    const url = new URL(incoming.url ?? '', fake.endpoint)
    const request: FakeRequest = {
      method: incoming.method ?? '',
      key: decodeURIComponent(url.pathname.slice(bucket.length + 2)),
      query: url.searchParams,
      headers: incoming.headers,
      body: Buffer.concat(pieces),
    }
    fake.requests.push(request)
    if (fake.latencyMs > 0) await sleep(fake.latencyMs)
    const result = fake.before(request) ?? withDefault(execute(objects, request), request)
    if (result === 'drop') incoming.socket.destroy()
    else if (result !== 'silence')
      outgoing.writeHead(result.status, result.headers).end(result.body ?? '')
  }
  // Ignore clients that disconnect in the middle of a request.
  const server = createServer(
    (incoming, outgoing) => void serve(incoming, outgoing).catch(() => {}),
  )
  const withDefault = (
    result: FakeResponse,
    request: FakeRequest,
  ): Exclude<InjectedFault, undefined> => fake.after(request) ?? result
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const fake: FakeS3 = {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    objects,
    requests: [],
    latencyMs: 0,
    before: () => undefined,
    after: () => undefined,
    close: async () => {
      server.closeAllConnections()
      await new Promise(resolve => server.close(resolve))
    },
  }
  return fake
}

function execute(objects: Map<string, Buffer>, request: FakeRequest): FakeResponse {
  const { method, key, query, headers, body } = request
  if (method === 'PUT') {
    const [previous, expected] = [objects.get(key), headers['if-match']]
    if (headers['if-none-match'] === '*' && previous !== undefined)
      return errorResponse(412, 'PreconditionFailed')
    if (expected !== undefined) {
      if (previous === undefined) return errorResponse(404, 'NoSuchKey')
      if (etagOf(previous) !== expected) return errorResponse(412, 'PreconditionFailed')
    }
    objects.set(key, body)
    return { status: 200, headers: { etag: etagOf(body) } }
  }
  if (method === 'DELETE') {
    objects.delete(key)
    return { status: 204 }
  }
  if (method === 'POST') {
    for (const [, gone = ''] of body.toString().matchAll(/<Key>([^<]*)</g)) objects.delete(gone)
    return { status: 200, body: '<DeleteResult></DeleteResult>' }
  }
  if (key === '') return list(objects, query)
  const object = objects.get(key)
  if (object === undefined) return errorResponse(404, 'NoSuchKey')
  const etag = etagOf(object)
  const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(headers.range ?? '') ?? []
  if (from === undefined) return { status: 200, headers: { etag }, body: object }
  if (Number(from) >= object.length) return errorResponse(416, 'InvalidRange')
  const end = Math.min(object.length, Number(to) + 1)
  return {
    status: 206,
    headers: { etag, 'content-range': `bytes ${from}-${end - 1}/${object.length}` },
    body: object.subarray(Number(from), end),
  }
}

const etags = new WeakMap<Buffer, string>()

/** As on S3 without KMS, equal contents have equal ETags. */
function etagOf(object: Buffer): string {
  const etag = etags.get(object) ?? `"${createHash('md5').update(object).digest('hex')}"`
  etags.set(object, etag)
  return etag
}

function list(objects: Map<string, Buffer>, query: URLSearchParams): FakeResponse {
  const [prefix, after] = [query.get('prefix') ?? '', query.get('start-after') ?? '']
  const all = [...objects.keys()].sort().filter(key => key.startsWith(prefix) && key > after)
  const some = all.slice(0, Number(query.get('max-keys')))
  const isTruncated = some.length < all.length
  const contents = some.map(key => `<Contents><Key>${encodeURIComponent(key)}</Key></Contents>`)
  return {
    status: 200,
    body: `<ListBucketResult><EncodingType>url</EncodingType><IsTruncated>${isTruncated}</IsTruncated>${contents.join('')}</ListBucketResult>`,
  }
}
