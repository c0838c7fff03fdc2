// Frames: one msgpack map per WebSocket message (protocol.md 1).
//
// Guarantees: encoded frames use only the protocol's subset of msgpack, with integers of 2^32 and above as 64-bit
// integers. Decoded frames have passed the guard. Their integers are always numbers, never bigints, and fields.ts
// rejects unsafe ones. Large frames get a dedicated buffer, so a batch is copied only once. Only the JavaScript part of
// msgpackr is used: its native scanner reads past the requested value, and the guard makes it unnecessary.

import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack'
import { allocate, allocatePooled } from '#platform'
import { joinBytes } from '../bytes/join-bytes.ts'
import { LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'
import { decodePreservingBom } from './byte-order-mark.ts'
import { checkFrame, type GuardLimits } from './guard.ts'

/** A decoded frame: plain keys, numbers, strings, byte arrays, arrays and maps. */
export interface Frame {
  [key: string]: unknown
}

const packr = new Packr({
  useRecords: false,
  mapsAsObjects: true,
  variableMapSize: true,
  encodeUndefinedAsNil: true,
  useToJSON: false,
  int64AsType: 'number',
})

/** Free space that msgpackr needs before it starts; otherwise it switches to a new buffer of the same size. */
const packerHeadroomBytes = 0x800
const TypedArray = Object.getPrototypeOf(Uint8Array) as new () => object
const u32Max = 2 ** 32
const soleKey = 'v'
/** A fixmap with one pair, a fixstr with one character, and the character. */
const soleKeyBytes = 3
/** Upper bound on the encoded size of the values that `toWire` has seen in the current frame. */
let sizeBound = 0

/**
 * Encodes a frame; the caller owns the result. `undefined` becomes nil.
 * @throws INVALID_REQUEST for values that the protocol does not support (dates, sets, functions, nesting deeper than 8)
 */
export const packFrame = (frame: Frame): Uint8Array => pack(frame, allocate)

/** Like {@link packFrame}, for a frame that is dropped once it has been sent. */
export const packMessage = (frame: Frame): Uint8Array => pack(frame, allocatePooled)

function pack(frame: Frame, allocateCopy: typeof allocate): Uint8Array {
  sizeBound = 0
  const wire = toWire(frame, 1)
  // All users of msgpackr in this process share the packer's buffer, so copy the result and never keep the buffer.
  if (sizeBound < packerHeadroomBytes - 64)
    return copyOf(packr.pack(wire, RESET_BUFFER_MODE), allocateCopy)
  // Use a dedicated buffer, with spare capacity for the small frames that follow.
  packr.useBuffer(allocate(sizeBound + 2 * packerHeadroomBytes))
  const packed = packr.pack(wire)
  // The estimate assumes three bytes per character. If it was far too high, copy the frame so that it does not pin an
  // oversized buffer while it is queued.
  return packed.length * 2 < sizeBound ? copyOf(packed, allocateCopy) : packed
}

function copyOf(bytes: Uint8Array, allocateCopy: typeof allocate): Uint8Array {
  const copy = allocateCopy(bytes.length)
  copy.set(bytes)
  return copy
}

/**
 * A cheaper {@link packFrame} for a small row of the broker's own. It validates nothing, and large integers become
 * exact floats. The result is valid only until anything else is encoded.
 */
export function packFrameView(frame: Frame): Uint8Array {
  return packr.pack(frame, RESET_BUFFER_MODE)
}

/** Encodes the value of one field. The caller owns the result. @throws INVALID_REQUEST like {@link packFrame} */
export function packField(value: unknown): Uint8Array {
  return packFrame({ [soleKey]: value }).subarray(soleKeyBytes)
}

/** Like {@link packField} for an array, but without its header, so that an array can be built in chunks. */
export function packItems(items: readonly unknown[]): Uint8Array {
  return packField(items).subarray(arrayHeader(items.length).length)
}

/** The msgpack header of an array: fixarray, array 16 or array 32. */
export function arrayHeader(length: number): Uint8Array {
  if (length < 16) return Uint8Array.of(0x90 | length)
  if (length < 2 ** 16) return Uint8Array.of(0xdc, length >> 8, length & 255)
  return Uint8Array.of(0xdd, length >>> 24, (length >> 16) & 255, (length >> 8) & 255, length & 255)
}

/** The msgpack header of a byte array: bin 8, bin 16 or bin 32. */
export function binHeader(length: number): Uint8Array {
  if (length < 2 ** 8) return Uint8Array.of(0xc4, length)
  if (length < 2 ** 16) return Uint8Array.of(0xc5, length >> 8, length & 255)
  return Uint8Array.of(0xc6, length >>> 24, (length >> 16) & 255, (length >> 8) & 255, length & 255)
}

/**
 * Encodes a frame except for the value of its last field, which the caller must send directly after the result. This
 * lets many receivers share one encoding of a large field.
 */
export function packFramePrefix(frame: Frame, lastKey: string): Uint8Array {
  // The placeholder adds the pair to the map's header; its single byte is cut off.
  return packFrame({ ...frame, [lastKey]: null }).subarray(0, -1)
}

/** Encodes a frame with `bytes` as its last field, `key`. The bytes are returned as a separate chunk, uncopied. */
export function packFrameZeroCopy(
  frame: Frame,
  key: string,
  bytes: Uint8Array,
): readonly [Uint8Array, Uint8Array] {
  const { [key]: _bytes, ...rest } = frame
  return [joinBytes([packFramePrefix(rest, key), binHeader(bytes.length)]), bytes]
}

/** Decodes a frame; bin fields are views of `bytes`. Uses the limits for client frames by default. @throws BAD_FRAME */
export function unpackFrame(bytes: Uint8Array, limits: Partial<GuardLimits> = wireLimits): Frame {
  const bomPositions = checkFrame(bytes, limits)
  try {
    return bomPositions === undefined
      ? (packr.unpack(bytes) as Frame)
      : decodePreservingBom(bytes, bomPositions, copy => packr.unpack(copy) as Frame)
  } catch (error) {
    if (error instanceof LogloomError) throw error
    throw new LogloomError(
      'BAD_FRAME',
      `cannot decode the frame: ${(error as Error).message}`,
      { rule: 'decoder' },
      { cause: error },
    )
  }
}

/** Converts large integers to bigint, so that they are packed as 64-bit integers, not floats. Copies on write. */
function toWire(value: unknown, depth: number): unknown {
  switch (typeof value) {
    case 'string':
      sizeBound += 5 + value.length * 3
      return value
    case 'number':
      sizeBound += 9
      return Number.isSafeInteger(value) && (value >= u32Max || value < -(2 ** 31))
        ? BigInt(value)
        : value
    case 'boolean':
    case 'undefined':
      sizeBound += 1
      return value
    case 'bigint':
      return toWire(safeNumber(value), depth)
    case 'object':
      break
    case 'function':
    case 'symbol':
      return unsupported(typeof value)
  }
  sizeBound += 5
  if (value === null) return value
  if (value instanceof Uint8Array) {
    sizeBound += value.length
    // In the edge runtime, TextEncoder returns the bytes of another realm, which msgpackr would encode as a map.
    return value instanceof TypedArray ? value : new Uint8Array(value)
  }
  if (depth > wireLimits.depthMax)
    throw new LogloomError(
      'INVALID_REQUEST',
      `nested ${depth} levels deep, the limit is ${wireLimits.depthMax} (depthMax)`,
      { limit: wireLimits.depthMax, actual: depth },
    )
  if (Array.isArray(value)) return arrayToWire(value, depth)
  const prototype: unknown = Object.getPrototypeOf(value)
  // In Jest, the results of `fetch` and `structuredClone` have the `Object.prototype` of another realm.
  return prototype === null || Object.getPrototypeOf(prototype) === null
    ? mapToWire(value as Frame, depth)
    : unsupported(value.constructor.name)
}

function arrayToWire(values: readonly unknown[], depth: number): readonly unknown[] {
  let copy: unknown[] | undefined
  for (let i = 0; i < values.length; i++) {
    const wire = toWire(values[i], depth + 1)
    if (wire === values[i]) continue
    copy ??= [...values]
    copy[i] = wire
  }
  return copy ?? values
}

function mapToWire(map: Frame, depth: number): Frame {
  let copy: Frame | undefined
  for (const key of Object.keys(map)) {
    sizeBound += 5 + key.length * 3
    const wire = toWire(map[key], depth + 1)
    if (wire === map[key]) continue
    copy ??= { ...map }
    copy[key] = wire
  }
  return copy ?? map
}

function safeNumber(value: bigint): number {
  const number = Number(value)
  if (Number.isSafeInteger(number)) return number
  throw new LogloomError('NUMBER_OUT_OF_RANGE', `integer ${value} is beyond ±(2^53 - 1)`, {
    actual: String(value),
  })
}

function unsupported(type: string): never {
  throw new LogloomError('INVALID_REQUEST', `a frame cannot carry a ${type}`, { actual: type })
}
