// Encodes and decodes etcd transactions (etcdserverpb/rpc.proto), as far as the store and the metastore need them.

import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'

export interface Transaction {
  /** If all conditions hold, `operations` run; if not, `otherwise` runs. */
  readonly when?: readonly Condition[]
  readonly operations: readonly Operation[]
  readonly otherwise?: readonly Read[]
}

/** `revision` is the key's mod revision and `version` its number of writes. Both are 0 if the key does not exist. */
export type Condition =
  | { readonly key: string; readonly revision: string }
  | { readonly key: string; readonly version: number }
  | { readonly key: string; readonly exists: true }

export type Operation = Read | Write

/** Reads `[key, end)`, or the single key. Returns at most `limit` keys in byte order. */
export interface Read {
  readonly type: 'read'
  readonly key: string
  readonly end?: string
  readonly limit?: number
  readonly keysOnly?: boolean
}

export interface Put {
  readonly type: 'put'
  readonly key: string
  readonly value: Uint8Array
}

export type Write = Put | { readonly type: 'delete'; readonly key: string; readonly end?: string }

export interface KeyValue {
  readonly key: string
  readonly value: Uint8Array
  readonly version: number
}

export interface TransactionResult {
  /** Whether the conditions held. */
  readonly succeeded: boolean
  /** One result per executed operation; empty for writes. */
  readonly found: readonly (readonly KeyValue[])[]
}

/** An encoded RPC. Read-only calls (`isRead`) are always safe to retry. */
export interface Call {
  readonly path: string
  readonly message: Uint8Array
  readonly isRead: boolean
}

/** The end of the range of all keys that begin with `prefix`, which ends with an ASCII character. */
export function prefixEnd(prefix: string): string {
  const last = prefix.length - 1
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1)
}

export function encodeTransaction({ when = [], operations, otherwise = [] }: Transaction): Call {
  const writer = new BinaryWriter()
  for (const condition of when) writeCondition(writer.tag(1, delimited).fork(), condition).join()
  for (const operation of operations)
    writeOperation(writer.tag(2, delimited).fork(), operation).join()
  for (const operation of otherwise)
    writeOperation(writer.tag(3, delimited).fork(), operation).join()
  const isRead = operations.every(({ type }) => type === 'read')
  return { path: '/etcdserverpb.KV/Txn', message: writer.finish(), isRead }
}

/** Encodes the operation as a plain RPC, outside a transaction. */
export function encodeOperation(operation: Exclude<Operation, Put>): Call {
  const isRead = operation.type === 'read'
  const path = `/etcdserverpb.KV/${isRead ? 'Range' : 'DeleteRange'}`
  return { path, message: writeRange(new BinaryWriter(), operation).finish(), isRead }
}

export function encodeAuthenticate(name: string, password: string): Call {
  const writer = new BinaryWriter()
    .tag(1, delimited)
    .string(name)
    .tag(2, delimited)
    .string(password)
  return { path: '/etcdserverpb.Auth/Authenticate', message: writer.finish(), isRead: true }
}

const { LengthDelimited: delimited, Varint: varint } = WireType
const result = { equal: 0, greater: 1 }
const target = { version: 0, revision: 2 }

/** `Compare`: result, target, key and the value to compare with, which is in a `oneof` and so written even if 0. */
function writeCondition(writer: BinaryWriter, condition: Condition): BinaryWriter {
  writer.tag(1, varint).int32('exists' in condition ? result.greater : result.equal)
  writer.tag(2, varint).int32('revision' in condition ? target.revision : target.version)
  writer.tag(3, delimited).string(condition.key)
  if ('revision' in condition) return writer.tag(6, varint).int64(condition.revision)
  return writer.tag(4, varint).int64('exists' in condition ? 0 : condition.version)
}

/** `RequestOp` */
function writeOperation(writer: BinaryWriter, operation: Operation): BinaryWriter {
  writer.tag({ read: 1, put: 2, delete: 3 }[operation.type], delimited).fork()
  if (operation.type !== 'put') return writeRange(writer, operation).join()
  return writer
    .tag(1, delimited)
    .string(operation.key)
    .tag(2, delimited)
    .bytes(operation.value)
    .join()
}

/** `RangeRequest` or `DeleteRangeRequest`, which share their first fields. */
function writeRange(writer: BinaryWriter, operation: Exclude<Operation, Put>): BinaryWriter {
  writer.tag(1, delimited).string(operation.key)
  if (operation.end !== undefined) writer.tag(2, delimited).string(operation.end)
  if (operation.type === 'delete') return writer
  const { limit = 0, keysOnly = false } = operation
  return writer.tag(3, varint).int64(limit).tag(8, varint).bool(keysOnly)
}

export interface Field {
  readonly number: number
  /** The value of a varint. */
  readonly integer: bigint
  /** The value of a length-delimited field, as a view of the message. */
  readonly bytes: Uint8Array
}

const noBytes = new Uint8Array(0)

/** Skips the fields of other wire types, which etcd's messages do not have. @throws if the message is malformed */
export function* fieldsOf(content: Uint8Array): Generator<Field> {
  const reader = new BinaryReader(content)
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag()
    if (type === varint) yield { number, integer: BigInt(reader.uint64()), bytes: noBytes }
    else if (type === delimited) yield { number, integer: 0n, bytes: reader.bytes() }
    else reader.skip(type, number)
  }
}

/** Decodes a `TxnResponse`. */
export function decodeResult(content: Uint8Array): TransactionResult {
  const found: (readonly KeyValue[])[] = []
  let succeeded = false
  for (const { number, integer: value, bytes: response } of fieldsOf(content)) {
    if (number === 2) succeeded = value === 1n
    if (number === 3) found.push(decodeRange(fieldBytes(response, 1)))
  }
  return { succeeded, found }
}

/** Decodes a `RangeResponse`. */
export function decodeRange(content: Uint8Array): readonly KeyValue[] {
  return [...fieldsOf(content)].flatMap(({ number, bytes: value }) => {
    return number === 2 ? [decodeKeyValue(value)] : []
  })
}

/** Every response begins with a `ResponseHeader`, whose first field is the cluster id. */
export function decodeClusterId(content: Uint8Array): string {
  for (const field of fieldsOf(fieldBytes(content, 1)))
    if (field.number === 1) return field.integer.toString(16)
  return '0'
}

/** Decodes an `AuthenticateResponse`. */
export const decodeToken = (content: Uint8Array): string =>
  Buffer.from(fieldBytes(content, 2)).toString()

/** Decodes a `KeyValue`; the value is a view of the response. */
function decodeKeyValue(content: Uint8Array): KeyValue {
  const fields = new Map<number, Field>()
  for (const field of fieldsOf(content)) fields.set(field.number, field)
  return {
    key: Buffer.from(fields.get(1)?.bytes ?? []).toString(),
    value: fields.get(5)?.bytes ?? noBytes,
    version: Number(fields.get(4)?.integer ?? 0n),
  }
}

function fieldBytes(content: Uint8Array, number: number): Uint8Array {
  for (const field of fieldsOf(content)) if (field.number === number) return field.bytes
  return noBytes
}
