// Request encoders and response decoders for the test client, after `zookeeper.jute` in the ZooKeeper 3.9 source. They
// share nothing with the server's codec, and validate nothing, so that tests can send invalid requests.

import { JuteReader, type JuteWriter } from '../../../../../wire/zookeeper/jute.ts'

export class ResponseReader extends JuteReader {
  readonly #frame: Buffer

  constructor(frame: Buffer) {
    super(frame)
    this.#frame = frame
  }

  /** Unlike `buffer`, distinguishes null from empty. */
  bufferOrNull(): Buffer | null {
    const isNull = this.#frame.readInt32BE(this.#frame.length - this.remaining) === -1
    const bytes = this.buffer()
    return isNull ? null : bytes
  }
}

export interface Request<T = unknown> {
  readonly type: number
  /** The reserved request id of ping, auth and setWatches. */
  readonly xid?: number
  write(out: JuteWriter): void
  read(reader: ResponseReader): T
}

export interface Stat {
  readonly czxid: bigint
  readonly mzxid: bigint
  readonly ctime: bigint
  readonly mtime: bigint
  readonly version: number
  readonly cversion: number
  readonly aversion: number
  readonly ephemeralOwner: bigint
  readonly dataLength: number
  readonly numChildren: number
  readonly pzxid: bigint
}

export interface Acl {
  readonly perms: number
  readonly scheme: string
  readonly id: string | null
}

/** Strings are sent as UTF-8, and null with a length of -1. */
export type Data = Uint8Array | string | null

export interface CreateOptions {
  /** One of {@link createModes}; persistent by default. */
  readonly mode?: number
  readonly acl?: readonly Acl[] | null
}

export interface WatchLists {
  readonly data?: readonly string[]
  readonly exists?: readonly string[]
  readonly children?: readonly string[]
  readonly persistent?: readonly string[]
  readonly recursive?: readonly string[]
}

/** One result of a multi. If the multi failed, each has type -1: `Ok`, the cause, then `RuntimeInconsistency`. */
export interface MultiResult {
  readonly type: number
  readonly error: string
  readonly value?: unknown
}

export const createModes = {
  persistent: 0,
  ephemeral: 1,
  sequential: 2,
  ephemeralSequential: 3,
  container: 4,
} as const
export const perms = { read: 1, write: 2, create: 4, delete: 8, admin: 16, all: 31 } as const
export const openAcl: readonly Acl[] = [{ perms: perms.all, scheme: 'world', id: 'anyone' }]
/** For `checkWatches` and `removeWatches`. */
export const watcherTypes = { children: 1, data: 2, any: 3, persistent: 4, recursive: 5 } as const
export const addWatchModes = { persistent: 0, recursive: 1 } as const

const errorNames: Readonly<Record<number, string>> = {
  0: 'Ok',
  [-1]: 'SystemError',
  [-2]: 'RuntimeInconsistency',
  [-4]: 'ConnectionLoss',
  [-5]: 'MarshallingError',
  [-6]: 'Unimplemented',
  [-8]: 'BadArguments',
  [-101]: 'NoNode',
  [-102]: 'NoAuth',
  [-103]: 'BadVersion',
  [-108]: 'NoChildrenForEphemerals',
  [-110]: 'NodeExists',
  [-111]: 'NotEmpty',
  [-112]: 'SessionExpired',
  [-114]: 'InvalidACL',
  [-115]: 'AuthFailed',
  [-118]: 'SessionMoved',
  [-121]: 'NoWatcher',
  [-123]: 'ReconfigDisabled',
  [-124]: 'SessionClosedRequireAuth',
  [-125]: 'QuotaExceeded',
  [-127]: 'Throttled',
}

/** The name of the `KeeperException`, or the number if it has none here. */
export const errorName = (code: number): string => errorNames[code] ?? String(code)

export const request = <T>(
  type: number,
  write: (out: JuteWriter) => void,
  read: (reader: ResponseReader) => T,
): Request<T> => ({ type, write, read })

const nothing = (): undefined => undefined
const readString = (reader: ResponseReader): string => reader.string()
const readCreated = (reader: ResponseReader) => ({ path: reader.string(), stat: readStat(reader) })

/** The operations, by their names in `ZooDefs.OpCode`. A version of -1 matches any. */
export const op = {
  create: (path: string, data: Data = '', options: CreateOptions = {}) =>
    request(1, out => writeCreate(out, path, data, options), readString),
  create2: (path: string, data: Data = '', options: CreateOptions = {}) =>
    request(15, out => writeCreate(out, path, data, options), readCreated),
  createContainer: (path: string, data: Data = '', options: CreateOptions = {}) =>
    request(
      19,
      out => writeCreate(out, path, data, { mode: createModes.container, ...options }),
      readCreated,
    ),
  delete: (path: string, version = -1) => request(2, out => out.string(path).int(version), nothing),
  exists: (path: string, watch = false) =>
    request(3, out => out.string(path).bool(watch), readStat),
  getData: (path: string, watch = false) =>
    request(
      4,
      out => out.string(path).bool(watch),
      reader => ({ data: reader.bufferOrNull(), stat: readStat(reader) }),
    ),
  setData: (path: string, data: Data, version = -1) =>
    request(5, out => writeData(out.string(path), data).int(version), readStat),
  getAcl: (path: string) =>
    request(
      6,
      out => out.string(path),
      reader => ({ acl: readList(reader, () => readAcl(reader)), stat: readStat(reader) }),
    ),
  setAcl: (path: string, acl: readonly Acl[] | null, version = -1) =>
    request(7, out => writeAcl(out.string(path), acl).int(version), readStat),
  getChildren: (path: string, watch = false) =>
    request(8, out => out.string(path).bool(watch), readStrings),
  getChildren2: (path: string, watch = false) =>
    request(
      12,
      out => out.string(path).bool(watch),
      reader => ({ children: readStrings(reader), stat: readStat(reader) }),
    ),
  sync: (path = '/') => request(9, out => out.string(path), readString),
  ping: () => ({ ...request(11, nothing, nothing), xid: -2 }),
  check: (path: string, version: number) =>
    request(13, out => out.string(path).int(version), nothing),
  multi: (...requests: Request[]) => multi(14, requests),
  multiRead: (...requests: Request[]) => multi(22, requests),
  checkWatches: (path: string, type: number) =>
    request(17, out => out.string(path).int(type), nothing),
  removeWatches: (path: string, type: number) =>
    request(18, out => out.string(path).int(type), nothing),
  auth: (scheme: string, credentials: Data) => ({
    ...request(100, out => writeData(out.int(0).string(scheme), credentials), nothing),
    xid: -4,
  }),
  setWatches: (zxid: bigint, { data, exists, children }: WatchLists) =>
    setWatches(101, zxid, [data, exists, children]),
  setWatches2: (zxid: bigint, { data, exists, children, persistent, recursive }: WatchLists) =>
    setWatches(105, zxid, [data, exists, children, persistent, recursive]),
  getEphemerals: (prefix = '/') => request(103, out => out.string(prefix), readStrings),
  getAllChildrenNumber: (path: string) =>
    request(
      104,
      out => out.string(path),
      reader => reader.int(),
    ),
  addWatch: (path: string, mode: number) =>
    request(
      106,
      out => out.string(path).int(mode),
      reader => reader.int(),
    ),
  whoAmI: () =>
    request(107, nothing, reader =>
      readList(reader, () => ({ scheme: reader.string(), user: reader.string() })),
    ),
  closeSession: () => request(-11, nothing, nothing),
} as const

function setWatches(
  type: number,
  zxid: bigint,
  lists: readonly (readonly string[] | undefined)[],
): Request<undefined> {
  const write = (out: JuteWriter): void => {
    out.long(zxid)
    for (const paths of lists) {
      out.int(paths?.length ?? 0)
      for (const path of paths ?? []) out.string(path)
    }
  }
  return { ...request(type, write, nothing), xid: -8 }
}

/** `{ type, false, -1, body }*, -1, true, -1`, in both directions. A result's own type says how to decode it. */
function multi(type: number, requests: readonly Request[]): Request<MultiResult[]> {
  return request(
    type,
    out => {
      for (const one of requests) one.write(out.int(one.type).bool(false).int(-1))
      out.int(-1).bool(true).int(-1)
    },
    reader => {
      const results: MultiResult[] = []
      for (;;) {
        const [resultType, isEnd, code] = [reader.int(), reader.bool(), reader.int()]
        if (isEnd) return results
        const error = errorName(code)
        if (resultType !== -1)
          results.push({ type: resultType, error, value: readResult(resultType, reader) })
        else if (reader.int() === code) results.push({ type: resultType, error })
        else throw new Error('a multi result has different errors in its header and its body')
      }
    },
  )
}

function readResult(type: number, reader: ResponseReader): unknown {
  const like: readonly Request[] = [
    op.create(''),
    op.create2(''),
    op.delete(''),
    op.setData('', ''),
    op.check('', 0),
    op.getData(''),
    op.getChildren(''),
  ]
  const decoder = like.find(one => one.type === type)
  if (decoder === undefined) throw new Error(`a multi result has the invalid type ${type}`)
  return decoder.read(reader)
}

function writeCreate(out: JuteWriter, path: string, data: Data, options: CreateOptions): void {
  const { acl = openAcl, mode = createModes.persistent } = options
  writeAcl(writeData(out.string(path), data), acl).int(mode)
}

function writeData(out: JuteWriter, data: Data): JuteWriter {
  if (data === null) return out.int(-1)
  return typeof data === 'string' ? out.string(data) : out.buffer(data)
}

function writeAcl(out: JuteWriter, acl: readonly Acl[] | null): JuteWriter {
  out.int(acl?.length ?? -1)
  for (const entry of acl ?? []) writeData(out.int(entry.perms).string(entry.scheme), entry.id)
  return out
}

function readList<T>(reader: ResponseReader, readItem: () => T): T[] {
  const count = reader.int()
  if (count < 0) throw new Error(`a list has the length ${count}`)
  return Array.from({ length: count }, readItem)
}

function readStrings(reader: ResponseReader): string[] {
  return readList(reader, () => reader.string())
}

function readAcl(reader: ResponseReader): Acl {
  return {
    perms: reader.int(),
    scheme: reader.string(),
    id: reader.bufferOrNull()?.toString() ?? null,
  }
}

function readStat(reader: ResponseReader): Stat {
  return {
    czxid: reader.long(),
    mzxid: reader.long(),
    ctime: reader.long(),
    mtime: reader.long(),
    version: reader.int(),
    cversion: reader.int(),
    aversion: reader.int(),
    ephemeralOwner: reader.long(),
    dataLength: reader.int(),
    numChildren: reader.int(),
    pzxid: reader.long(),
  }
}
