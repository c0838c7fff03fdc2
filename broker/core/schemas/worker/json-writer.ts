// Builds JSON text of a bounded length, and defines the JSON forms that Avro and Protobuf share
// (docs/reference/schemas.md).

import type { FieldTypes } from '../../../../wire/schemas.ts'

export interface CompiledSchema {
  /** Decodes a payload and writes its JSON form. @throws if the payload does not match the schema */
  readonly decode: (payload: Buffer, out: JsonWriter) => void
  /** In Protobuf, they depend on the payload's message type. */
  readonly fieldTypes: (payload: Buffer) => FieldTypes
}

/** Enough for the largest record as base64. */
const decodedBytesMax = 24 << 20
const writesPerChunk = 1024
const decimalDigitsMax = 1000

export class JsonWriter {
  private text = ''
  private bytes = 0
  private chunk = ''
  private writes = 0

  write(text: string): void {
    this.chunk += text
    if (++this.writes % writesPerChunk === 0) this.endChunk()
    else checkSize(this.bytes + this.chunk.length)
  }

  toString(): string {
    this.endChunk()
    return this.text
  }

  /** Measuring the chunk also flattens V8's rope, which takes 32 bytes per write. */
  private endChunk(): void {
    this.bytes += Buffer.byteLength(this.chunk)
    checkSize(this.bytes)
    this.text += this.chunk
    this.chunk = ''
  }
}

function checkSize(bytes: number): void {
  if (bytes > decodedBytesMax)
    throw new Error(`its JSON has more than ${decodedBytesMax} bytes (decodedBytesMax)`)
}

export const bytesJson = (bytes: Uint8Array): string =>
  `"${Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')}"`

/** JSON has no NaN and no infinities, so they become strings. */
export function doubleJson(value: number): string {
  if (!Number.isFinite(value)) return `"${value}"`
  return Object.is(value, -0) ? '-0.0' : String(value)
}

/** The shortest decimal that identifies a 32-bit float: 0.1 instead of 0.10000000149011612. */
export function floatJson(value: number): string {
  // Six digits always survive the conversion to a float, and `Number` drops trailing zeros.
  for (let digits = 6; digits <= 9; digits++) {
    const rounded = Number(value.toPrecision(digits))
    if (Object.is(Math.fround(rounded), value)) return doubleJson(rounded)
  }
  return doubleJson(value)
}

/** `unscaled` × 10^-`scale` as a string, where `unscaled` is a big-endian two's complement integer. */
export function decimalJson(unscaled: Uint8Array, scale: number): string {
  if (Math.abs(scale) > decimalDigitsMax || unscaled.length > decimalDigitsMax / 2)
    throw new Error(`a decimal has more than ${decimalDigitsMax} digits (decimalDigitsMax)`)
  const hex = Buffer.from(unscaled).toString('hex')
  const value = BigInt.asIntN(unscaled.length * 8, BigInt(`0x0${hex}`))
  if (scale <= 0) return `"${value * 10n ** BigInt(-scale)}"`
  const digits = String(value < 0n ? -value : value).padStart(scale + 1, '0')
  return `"${value < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}"`
}
