// Reads and builds PostgreSQL's messages ("Message Formats" in its manual). Integers are big-endian, and strings are
// UTF-8 with a final NUL.

import { isUtf8 } from 'node:buffer'
import { type ErrorCode, LogloomError } from '../../../../wire/errors.ts'
import { sqlError } from '../session/errors.ts'

/** The fields of one message. All methods throw BAD_FRAME if it is too short. */
export class MessageReader {
  readonly type: string
  readonly bytes: Buffer
  private at: number

  /** @param at where the fields start, by default after the type and the length */
  constructor(bytes: Buffer, at = 5) {
    this.type = bytes.toString('latin1', 0, 1)
    this.bytes = bytes
    this.at = at
  }

  take(length: number): Buffer {
    if (length < 0 || this.at + length > this.bytes.length)
      throw protocolViolation('a message is shorter than its fields')
    this.at += length
    return this.bytes.subarray(this.at - length, this.at)
  }

  uint16(): number {
    return this.take(2).readUInt16BE()
  }

  int32(): number {
    return this.take(4).readInt32BE()
  }

  string(): string {
    const length = this.bytes.indexOf(0, this.at) - this.at
    return utf8Of(this.take(length < 0 ? -1 : length + 1).subarray(0, length))
  }

  /** Bytes with an i32 length, which is -1 for NULL. */
  value(): Buffer | null {
    const length = this.int32()
    return length === -1 ? null : this.take(length)
  }

  /** Items with a u16 count. */
  list<T>(read: () => T): T[] {
    return Array.from({ length: this.uint16() }, read)
  }

  end(): void {
    if (this.at < this.bytes.length) throw protocolViolation('a message is longer than its fields')
  }
}

export function utf8Of(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString()
  throw sqlError('invalidEncoding', 'the text is not valid UTF-8', 'send binary data as bytea')
}

export function protocolViolation(
  reason: string,
  hint = "use a client that follows version 3 of PostgreSQL's protocol",
): LogloomError {
  return new LogloomError('BAD_FRAME', reason, {}, { hint })
}

function fixed<T>(size: number, write: (bytes: Buffer, value: T) => void): (value: T) => Buffer {
  return value => {
    const bytes = Buffer.allocUnsafe(size)
    write(bytes, value)
    return bytes
  }
}

/** All throw a RangeError if the value does not fit. */
export const int16 = fixed<number>(2, (bytes, value) => bytes.writeInt16BE(value))
export const uint16 = fixed<number>(2, (bytes, value) => bytes.writeUInt16BE(value))
export const int32 = fixed<number>(4, (bytes, value) => bytes.writeInt32BE(value))
export const int64 = fixed<bigint>(8, (bytes, value) => bytes.writeBigInt64BE(value))
export const float32 = fixed<number>(4, (bytes, value) => bytes.writeFloatBE(value))
export const float64 = fixed<number>(8, (bytes, value) => bytes.writeDoubleBE(value))

/** A string field gets its final NUL, and loses any other. */
export function message(type: string, fields: readonly (Buffer | string)[] = []): Buffer {
  const parts = fields.map(field =>
    typeof field === 'string' ? Buffer.from(`${field.replaceAll('\0', '\ufffd')}\0`) : field,
  )
  const bytes = Buffer.concat([Buffer.from(`${type}\0\0\0\0`), ...parts])
  bytes.writeInt32BE(bytes.length - 1, 1)
  return bytes
}

export function dataRow(values: readonly (Buffer | string | null)[]): Buffer {
  let size = 7
  for (const value of values) size += 4 + Buffer.byteLength(value ?? '')
  const bytes = Buffer.allocUnsafe(size)
  bytes.write('D')
  bytes.writeInt32BE(size - 1, 1)
  let at = bytes.writeUInt16BE(values.length, 5)
  for (const value of values) {
    const length =
      typeof value === 'string' ? bytes.write(value, at + 4) : value?.copy(bytes, at + 4)
    at = bytes.writeInt32BE(length ?? -1, at) + (length ?? 0)
  }
  return bytes
}

export function warningNotice(text: string): Buffer {
  return message('N', ['SWARNING', 'VWARNING', 'C01000', `M${text}`, ''])
}

/** `FATAL` ends the connection. */
export function errorResponse(severity: 'ERROR' | 'FATAL', error: LogloomError): Buffer {
  const { code, details, hint } = error
  const { sqlState = sqlStateOf[code as ErrorCode] ?? '55000', routine } = details
  return message('E', [
    `S${severity}`,
    `V${severity}`,
    `C${sqlState as string}`,
    `M${error.message}`,
    ...(code === 'SQL_ERROR' ? [] : [`DLogloom error ${code}`]),
    ...(hint === '' ? [] : [`H${hint}`]),
    ...(typeof routine === 'string' ? [`R${routine}`] : []),
    '',
  ])
}

/** For errors that carry no SQLSTATE. All others are 55000, object_not_in_prerequisite_state. */
const sqlStateOf: Partial<Record<ErrorCode, string>> = {
  BAD_FRAME: '08P01',
  HELLO_REQUIRED: '08P01',
  SQL_UNAVAILABLE: '08004',
  UNSUPPORTED_PROTOCOL: '0A000',
  UNSUPPORTED_VERSION: '0A000',
  UNSUPPORTED_CODEC: '0A000',
  INVALID_RECORD: '22000',
  NUMBER_OUT_OF_RANGE: '22003',
  INVALID_CONFIG: '22023',
  INVALID_REQUEST: '22023',
  READ_ONLY: '25006',
  AUTHENTICATION_REQUIRED: '28P01',
  AUTHENTICATION_FAILED: '28P01',
  CONFLICT: '40001',
  OFFSET_CONFLICT: '40001',
  OUTCOME_UNKNOWN: '40003',
  TIMEOUT: '40003',
  AUTHORIZATION_FAILED: '42501',
  INVALID_TOPIC_NAME: '42602',
  NOT_A_TABLE: '42809',
  TOPIC_PROTECTED: '55000',
  UNKNOWN_TOPIC: '42P01',
  TOPIC_EXISTS: '42P07',
  THROTTLED: '53000',
  STORAGE_FULL: '53100',
  QUOTA_EXCEEDED: '53400',
  LIMIT_EXCEEDED: '54000',
  MESSAGE_TOO_LARGE: '54000',
  SHUTTING_DOWN: '57P01',
  LOG_UNAVAILABLE: '58000',
  OFFSET_TRIMMED: '72000',
  INTERNAL: 'XX000',
  BATCH_CORRUPT: 'XX001',
  LOG_LOST: 'XX001',
}
