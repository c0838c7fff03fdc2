// An in-memory etcd server on the loopback address with injectable faults. It implements only the methods that the
// client uses.

import {
  constants,
  createServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { type Field, fieldsOf, type Operation } from '../../../../loglets/etcd/transaction.ts'

/**
 * `lose-response`: executes the request, then closes the connection. `lose-request`: closes it first. `hang`: never
 * responds. An error is returned either instead of executing the request or after executing it.
 */
export type Fault =
  | 'lose-response'
  | 'lose-request'
  | 'hang'
  | { readonly code: number; readonly text: string; readonly isCarriedOut?: boolean }

export interface Request {
  readonly conditions: readonly Condition[]
  readonly operations: readonly Operation[]
  readonly otherwise: readonly Operation[]
}

interface Condition {
  readonly key: string
  readonly isGreater: boolean
  readonly target: 'version' | 'revision'
  readonly value: number
}

interface Entry {
  readonly value: Uint8Array
  readonly revision: number
  readonly version: number
}

const isWrite = ({ operations }: Request): boolean => operations.some(({ type }) => type !== 'read')

/** The state shared by the servers of one cluster. */
export class FakeCluster {
  readonly entries = new Map<string, Entry>()
  /** `USER:PASSWORD`; undefined disables authentication. */
  user: string | undefined
  readonly tokens = new Set<string>()
  signIns = 0
  revision = 1
  private readonly id: number

  constructor(id = 77) {
    this.id = id
  }

  get keys(): readonly string[] {
    return [...this.entries.keys()].sort()
  }

  get header(): Uint8Array {
    return message(1, integer(1, this.id), integer(3, this.revision))
  }

  /** Resolves with the `TxnResponse`. */
  transact({ conditions, operations, otherwise }: Request): Uint8Array {
    const succeeded = conditions.every(each => this.holds(each))
    this.revision++
    const responses = (succeeded ? operations : otherwise).map(each => {
      return message(3, message(each.type === 'read' ? 1 : 2, this.operate(each)))
    })
    return Buffer.concat([this.header, integer(2, Number(succeeded)), ...responses])
  }

  /** Resolves with the `RangeResponse`, for a read. */
  operate(operation: Operation): Uint8Array {
    if (operation.type === 'put') {
      const { key, value } = operation
      const version = (this.entries.get(key)?.version ?? 0) + 1
      this.entries.set(key, { value, revision: this.revision, version })
      return noBytes
    }
    const { key: from, end = `${from}\0` } = operation
    const keys = this.keys.filter(key => key >= from && key < end)
    if (operation.type === 'delete') {
      for (const key of keys) this.entries.delete(key)
      return noBytes
    }
    const { limit = 0, keysOnly = false } = operation
    const found = (limit === 0 ? keys : keys.slice(0, limit)).map(key => {
      const { value, revision, version } = this.entries.get(key) as Entry
      return message(
        2,
        bytes(1, key),
        integer(3, revision),
        integer(4, version),
        keysOnly ? noBytes : bytes(5, value),
      )
    })
    return Buffer.concat([this.header, ...found])
  }

  private holds({ key, isGreater, target, value }: Condition): boolean {
    const found = this.entries.get(key)?.[target] ?? 0
    return isGreater ? found > value : found === value
  }
}

export class FakeEtcd {
  readonly cluster: FakeCluster
  /** All transactions and reads that arrived, including lost ones. */
  readonly requests: Request[] = []
  /** One fault for each of the next writes. */
  readonly writeFaults: (Fault | undefined)[] = []
  /** Called before a request is executed. */
  before: (request: Request) => unknown = () => {}
  /** `HOST:PORT` */
  host = ''
  private readonly server: Http2Server
  private readonly sessions = new Set<ServerHttp2Session>()

  private constructor(cluster: FakeCluster) {
    this.cluster = cluster
    this.server = createServer()
    this.server.on('session', session => {
      this.sessions.add(session)
      session.on('close', () => this.sessions.delete(session))
    })
    this.server.on('stream', (stream, headers) => {
      stream.on('error', () => {})
      void this.serve(
        stream as ServerHttp2Stream,
        String(headers[':path']),
        headers.token as string | undefined,
      )
    })
  }

  static async start(cluster = new FakeCluster()): Promise<FakeEtcd> {
    const fake = new FakeEtcd(cluster)
    await new Promise<void>(resolve => fake.server.listen(0, '127.0.0.1', resolve))
    fake.host = `127.0.0.1:${(fake.server.address() as AddressInfo).port}`
    return fake
  }

  get writes(): number {
    return this.requests.filter(isWrite).length
  }

  close(): Promise<void> {
    for (const session of this.sessions) session.destroy()
    return new Promise(resolve => this.server.close(() => resolve()))
  }

  private async serve(stream: ServerHttp2Stream, path: string, token?: string): Promise<void> {
    const parts: Buffer[] = []
    try {
      for await (const part of stream as AsyncIterable<Buffer>) parts.push(part)
    } catch (error) {
      // The connection closed before the end of the request.
      if (stream.destroyed) return
      throw error
    }
    const content = Buffer.concat(parts).subarray(5)
    const { cluster } = this
    const respondWithError = (code: number, text: string): void => {
      const status = { 'grpc-status': String(code), 'grpc-message': text }
      stream.respond({ ':status': 200, ...status }, { endStream: true })
    }
    const method = path.slice(path.lastIndexOf('/') + 1)
    if (method === 'Authenticate') {
      const credentials = [...fieldsOf(content)].map(field => textOf(field)).join(':')
      if (cluster.user === undefined)
        return respondWithError(9, 'etcdserver: authentication is not enabled')
      if (credentials !== cluster.user)
        return respondWithError(3, 'etcdserver: authentication failed, invalid user ID or password')
      const fresh = `token.${++cluster.signIns}`
      cluster.tokens.add(fresh)
      return respond(stream, Buffer.concat([cluster.header, bytes(2, fresh)]))
    }
    if (cluster.user !== undefined && token === undefined)
      return respondWithError(3, 'etcdserver: user name is empty')
    if (cluster.user !== undefined && !cluster.tokens.has(token as string))
      return respondWithError(16, 'etcdserver: invalid auth token')
    const read = method === 'Range' ? rangeOf(content) : undefined
    const request =
      read === undefined
        ? requestOf(content)
        : { conditions: [], operations: [read], otherwise: [] }
    this.requests.push(request)
    const fault = isWrite(request) ? this.writeFaults.shift() : undefined
    if (fault === 'hang') return
    if (fault === 'lose-request') return stream.session?.destroy()
    if (typeof fault === 'object' && fault.isCarriedOut !== true)
      return respondWithError(fault.code, fault.text)
    await this.before(request)
    const result = read === undefined ? cluster.transact(request) : cluster.operate(read)
    if (fault === 'lose-response') return stream.session?.destroy()
    if (fault !== undefined) return respondWithError(fault.code, fault.text)
    return respond(stream, result)
  }
}

function respond(stream: ServerHttp2Stream, content: Uint8Array): void {
  if (stream.closed || stream.destroyed) return
  stream.respond({ [constants.HTTP2_HEADER_STATUS]: 200 }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(content.length, 1)
  stream.end(Buffer.concat([prefix, content]))
}

const noBytes = new Uint8Array(0)

const integer = (number: number, value: number): Uint8Array =>
  new BinaryWriter().tag(number, WireType.Varint).int64(value).finish()

const bytes = (number: number, value: Uint8Array | string): Uint8Array =>
  new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(Buffer.from(value)).finish()

const message = (number: number, ...fields: readonly Uint8Array[]): Uint8Array =>
  bytes(number, Buffer.concat(fields))

const textOf = (field: Field | undefined): string => Buffer.from(field?.bytes ?? []).toString()

const mapOf = (content: Uint8Array): ReadonlyMap<number, Field> =>
  new Map([...fieldsOf(content)].map(field => [field.number, field]))

function requestOf(content: Uint8Array): Request {
  const members = (number: number): readonly Uint8Array[] =>
    [...fieldsOf(content)].flatMap(field => (field.number === number ? [field.bytes] : []))
  return {
    conditions: members(1).map(conditionOf),
    operations: members(2).map(operationOf),
    otherwise: members(3).map(operationOf),
  }
}

function conditionOf(content: Uint8Array): Condition {
  const fields = mapOf(content)
  const target = fields.get(2)?.integer === 2n ? 'revision' : 'version'
  return {
    key: textOf(fields.get(3)),
    isGreater: fields.get(1)?.integer === 1n,
    target,
    value: Number(fields.get(target === 'revision' ? 6 : 4)?.integer),
  }
}

function operationOf(content: Uint8Array): Operation {
  const [field] = [...fieldsOf(content)] as [Field]
  if (field.number === 1) return rangeOf(field.bytes)
  const fields = mapOf(field.bytes)
  const key = textOf(fields.get(1))
  if (field.number === 2)
    return { type: 'put', key, value: Uint8Array.from(fields.get(2)?.bytes ?? []) }
  const end = textOf(fields.get(2))
  return end === '' ? { type: 'delete', key } : { type: 'delete', key, end }
}

function rangeOf(content: Uint8Array): Operation {
  const fields = mapOf(content)
  const end = textOf(fields.get(2))
  return {
    type: 'read',
    key: textOf(fields.get(1)),
    ...(end !== '' && { end }),
    limit: Number(fields.get(3)?.integer ?? 0n),
    keysOnly: fields.get(8)?.integer === 1n,
  }
}
