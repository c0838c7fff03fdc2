// Encodes ZooKeeper requests and decodes their responses. The protocol is defined by `zookeeper.jute` and
// `MultiOperationRecord` in the ZooKeeper source.
//
//   request    length, xid, type, body
//   response   length, xid, zxid, error, body (only if error is 0)
//   multi      { type, false, -1, body }*, -1, true, -1; likewise in the response, with an error per write on failure

import { JuteError, type JuteReader, JuteWriter } from '../../wire/zookeeper/jute.ts'
import {
  type Stat,
  type Write,
  type WriteResult,
  type ZooKeeperCode,
  ZooKeeperError,
} from './zookeeper.ts'

/** Special values of the request id (xid). */
export const reservedXids = { notification: -1, ping: -2, auth: -4 } as const

const operations = {
  create: 1,
  delete: 2,
  exists: 3,
  get: 4,
  set: 5,
  children: 8,
  ping: 11,
  check: 13,
  multi: 14,
  auth: 100,
  close: -11,
  error: -1,
} as const

/** A request encoder with its response decoder. */
export interface Request<T> {
  readonly type: number
  /** An upper bound on the encoded size. */
  readonly bytes: number
  /** For error messages. */
  readonly path: string
  /** With `isOwned`, new nodes are accessible only with this session's credentials. */
  write(out: JuteWriter, isOwned: boolean): void
  /** @throws {ZooKeeperError} for an error response, {JuteError} for a malformed one */
  read(reader: JuteReader): T
}

/** Upper bound for one operation's numbers, flags and length prefixes. */
const overheadBytes = 80

const sizeOf = (path: string, data?: Uint8Array): number =>
  overheadBytes + Buffer.byteLength(path) + (data?.length ?? 0)

export function frameOf(request: Request<unknown>, xid: number, isOwned: boolean): Buffer {
  const out = new JuteWriter(request.bytes).int(xid).int(request.type)
  request.write(out, isOwned)
  return out.frame()
}

export function getRequest(
  path: string,
): Request<{ readonly data: Uint8Array; readonly stat: Stat }> {
  return {
    type: operations.get,
    bytes: sizeOf(path),
    path,
    write: out => out.string(path).bool(false),
    // Copy the data, because a view would pin the whole receive buffer.
    read: reader => ({ data: new Uint8Array(reader.buffer()), stat: readStat(reader) }),
  }
}

/** With `watch`, the server sends one notification when the node is created, changed or deleted. */
export function existsRequest(path: string, watch: boolean): Request<Stat> {
  return {
    type: operations.exists,
    bytes: sizeOf(path),
    path,
    write: out => out.string(path).bool(watch),
    read: readStat,
  }
}

export function childrenRequest(path: string): Request<readonly string[]> {
  return {
    type: operations.children,
    bytes: sizeOf(path),
    path,
    write: out => out.string(path).bool(false),
    read: reader => reader.strings(),
  }
}

/** Ends the session. */
export const closeRequest: Request<void> = {
  type: operations.close,
  bytes: overheadBytes,
  path: '',
  write: () => {},
  read: () => {},
}

export function multiRequest(writes: readonly Write[]): Request<readonly WriteResult[]> {
  return {
    type: operations.multi,
    bytes: writes.reduce(
      (sum, write) => sum + sizeOf(write.path, 'data' in write ? write.data : undefined),
      overheadBytes,
    ),
    path: writes[0]?.path ?? '',
    write: (out, isOwned) => {
      for (const write of writes) {
        out.int(operations[write.type]).bool(false).int(-1)
        writeBody(out, write, isOwned)
      }
      out.int(-1).bool(true).int(-1)
    },
    read: reader => readResults(reader, writes),
  }
}

function writeBody(out: JuteWriter, write: Write, isOwned: boolean): void {
  out.string(write.path)
  if (write.type === 'create') {
    out.buffer(write.data)
    writeAcl(out, isOwned)
    out.int(write.sequential === true ? 2 : 0)
    return
  }
  if (write.type === 'set') out.buffer(write.data)
  out.int(write.version ?? -1)
}

/** Grants all permissions, either to everyone or only to this session's identity. */
function writeAcl(out: JuteWriter, isOwned: boolean): void {
  out.int(1).int(0b11111)
  if (isOwned) out.string('auth').string('')
  else out.string('world').string('anyone')
}

/** If a write fails, every result is an error: 0 before that write, its real cause, and -2 after it. */
function readResults(reader: JuteReader, writes: readonly Write[]): readonly WriteResult[] {
  const results: WriteResult[] = []
  let failure: ZooKeeperError | undefined
  let hasFailed = false
  for (;;) {
    const type = reader.int()
    const isEnd = reader.bool()
    reader.int()
    if (isEnd) break
    const write = writes[results.length]
    if (write === undefined) throw new JuteError(`more results than the ${writes.length} writes`)
    if (type === operations.error) {
      const error = reader.int()
      hasFailed = true
      if (error !== 0 && error !== runtimeInconsistency)
        failure ??= errorOf(error, write.path, results.length)
      results.push({})
    } else if (type !== operations[write.type]) {
      throw new JuteError(`a result of type ${type} for a ${write.type}`)
    } else if (type === operations.create) results.push({ path: reader.string() })
    else if (type === operations.set) results.push({ stat: readStat(reader) })
    else results.push({})
  }
  if (hasFailed) throw failure ?? errorOf(runtimeInconsistency, writes[0]?.path ?? '')
  if (results.length !== writes.length)
    throw new JuteError(`${results.length} results for ${writes.length} writes`)
  return results
}

function readStat(reader: JuteReader): Stat {
  // Skip czxid, mzxid, ctime and mtime.
  for (let i = 0; i < 4; i++) reader.long()
  const version = reader.int()
  const cversion = reader.int()
  // Skip aversion and ephemeralOwner.
  reader.int()
  reader.long()
  const dataLength = reader.int()
  const numChildren = reader.int()
  reader.long()
  return { version, cversion, numChildren, dataLength }
}

const runtimeInconsistency = -2

/** Errors with which the server also ends the session or the connection. */
export const sessionExpired = -112
export const sessionMoved = -118

const codes: Readonly<Record<number, readonly [ZooKeeperCode, string]>> = {
  [-101]: ['NO_NODE', 'the node does not exist'],
  [-102]: ['NO_AUTH', 'its ACL denies access to this session'],
  [-103]: ['BAD_VERSION', 'the version does not match'],
  [-110]: ['NODE_EXISTS', 'the node exists'],
  [-111]: ['NOT_EMPTY', 'the node has children'],
  [sessionExpired]: ['SESSION_EXPIRED', 'the session has expired'],
  [-115]: ['AUTH_FAILED', 'the server rejected the credentials'],
  [-124]: ['AUTH_FAILED', 'the server requires a different authentication scheme'],
  [-125]: ['QUOTA_EXCEEDED', 'a quota is exceeded'],
  // The server throttled the request without executing it.
  [-127]: ['UNAVAILABLE', 'the server is overloaded and did not execute the request'],
}

/** Converts a server error code. */
export function errorOf(error: number, path: string, index?: number): ZooKeeperError {
  const [code, text] = codes[error] ?? ['OTHER', `the server responded with error ${error}`]
  return new ZooKeeperError(code, path === '' ? text : `${path}: ${text}`, index)
}

/** The first message on a connection. A `sessionId` of 0 requests a new session. */
export interface ConnectRequest {
  readonly sessionId: bigint
  readonly password: Uint8Array
  readonly timeoutMs: number
  /** The newest transaction that the client has seen. A server that lags behind it closes the connection. */
  readonly zxid: bigint
}

export function connectFrame({ sessionId, password, timeoutMs, zxid }: ConnectRequest): Buffer {
  return new JuteWriter(64)
    .int(0)
    .long(zxid)
    .int(timeoutMs)
    .long(sessionId)
    .buffer(password)
    .bool(false)
    .frame()
}

/** Decodes the response to a connect request. `timeoutMs` is 0 if the session has expired. */
export function readConnectResponse(reader: JuteReader): {
  readonly timeoutMs: number
  readonly sessionId: bigint
  readonly password: Uint8Array
  readonly isReadOnly: boolean
} {
  reader.int()
  const timeoutMs = reader.int()
  const sessionId = reader.long()
  const password = new Uint8Array(reader.buffer())
  // Servers before 3.4 omit the read-only flag.
  return { timeoutMs, sessionId, password, isReadOnly: reader.remaining > 0 && reader.bool() }
}

export const pingFrame = new JuteWriter(8).int(reservedXids.ping).int(operations.ping).frame()

/** `credentials`: `user:password`. */
export function authFrame(credentials: string): Buffer {
  return new JuteWriter(64)
    .int(reservedXids.auth)
    .int(operations.auth)
    .int(0)
    .string('digest')
    .string(credentials)
    .frame()
}

export interface ResponseHeader {
  readonly xid: number
  readonly zxid: bigint
  readonly error: number
}

export function readHeader(reader: JuteReader): ResponseHeader {
  return { xid: reader.int(), zxid: reader.long(), error: reader.int() }
}

/** Returns the path of a watch event. */
export function readNotification(reader: JuteReader): string {
  // Skip the event type and the session state.
  reader.int()
  reader.int()
  return reader.string()
}
