// Validates the structure of a msgpack value before it is decoded (protocol.md 1.1).
//
// The decoder then sees only values that are complete, shallow, small and free of extensions. This matters because 72
// KB of nested arrays can crash a decoder that trusts declared lengths. The check takes one pass without recursion or
// allocation. It does not interpret the frame or inspect strings; the caller validates keys and UTF-8.

import { LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'
import { bomStringBytesMin, startsWithBom } from './byte-order-mark.ts'

export interface GuardLimits {
  /** Nested arrays and maps; the outermost one is level 1. At most 64. */
  readonly depthMax: number
  /** Array items and map pairs in total. */
  readonly elementsMax: number
}

const depthHardMax = 64
/** Remaining values at each open level. The check is synchronous, so all calls share one array. */
const remaining = new Float64Array(depthHardMax + 1)
/** 1 for levels that are maps, where keys and values alternate. */
const mapLevel = new Uint8Array(depthHardMax + 1)
let walkedElements = 0

/** The array items and map pairs of the frame that was checked last. */
export function lastFrameElements(): number {
  return walkedElements
}

/**
 * Checks that `bytes` is exactly one map with string keys.
 * @throws BAD_FRAME
 * @returns the positions of long strings that begin with U+FEFF, if any (see byte-order-mark.ts)
 */
export function checkFrame(
  bytes: Uint8Array,
  limits: Partial<GuardLimits> = wireLimits,
): readonly number[] | undefined {
  const first = bytes[0]
  if (first === undefined) badFrame('complete', 'the frame is empty')
  const isMap = (first & 0xf0) === 0x80 || first === 0xde || first === 0xdf
  if (!isMap)
    badFrame('map', `a frame must be a msgpack map, but this one begins with ${hex(first)}`)
  return walk(
    bytes,
    limits.depthMax ?? wireLimits.depthMax,
    limits.elementsMax ?? wireLimits.elementsMax,
  )
}

/** Receives the position of a string's token, the start and end of its bytes, and whether it is a map key. */
export type StringVisitor = (token: number, start: number, end: number, isKey: boolean) => void

/** Visits the strings of a frame in order. @throws BAD_FRAME */
export function forEachString(bytes: Uint8Array, onString: StringVisitor): void {
  walk(bytes, wireLimits.depthMax, wireLimits.elementsMax, onString)
}

function walk(
  bytes: Uint8Array,
  depthMax: number,
  elementsMax: number,
  onString?: StringVisitor,
): readonly number[] | undefined {
  const end = bytes.length
  const depthLimit = Math.min(depthMax, depthHardMax)
  let at = 0
  let depth = 0
  let elements = 0
  let bomPositions: number[] | undefined
  remaining[0] = 1
  mapLevel[0] = 0
  for (;;) {
    while (remaining[depth] === 0) {
      if (depth === 0) {
        if (at !== end) badFrame('trailing', `${end - at} bytes after the end of the value`)
        walkedElements = elements
        return bomPositions
      }
      depth--
    }
    if (at >= end) badFrame('complete', `the frame ends after ${end} bytes, before its last value`)
    const left = remaining[depth] as number
    const isKey = mapLevel[depth] === 1 && left % 2 === 0
    remaining[depth] = left - 1
    const token = bytes[at++] as number
    if (isKey && !isString(token)) badFrame('keys', `map keys must be strings, found ${hex(token)}`)
    // One-byte numbers are the most frequent tokens.
    if (token < 0x80 || token >= 0xe0) continue
    let items = -1
    let isMap = false
    if (token < 0x90) {
      items = token & 0x0f
      isMap = true
    } else if (token < 0xa0) items = token & 0x0f
    else if (token < 0xc0) {
      at += token & 0x1f
      if (onString !== undefined && at <= end)
        onString(at - (token & 0x1f) - 1, at - (token & 0x1f), at, isKey)
    } else
      switch (token) {
        case 0xc0:
        case 0xc2:
        case 0xc3:
          break
        case 0xc4:
          at += 1 + length(bytes, at, 1)
          break
        case 0xc5:
          at += 2 + length(bytes, at, 2)
          break
        case 0xc6:
          at += 4 + length(bytes, at, 4)
          break
        case 0xd9:
        case 0xda:
        case 0xdb: {
          const size = (1 << (token - 0xd9)) as 1 | 2 | 4
          const start = at + size
          at = start + length(bytes, at, size)
          if (onString !== undefined && at <= end) onString(start - size - 1, start, at, isKey)
          if (at - start >= bomStringBytesMin && startsWithBom(bytes, start)) {
            bomPositions ??= []
            bomPositions.push(start)
          }
          break
        }
        case 0xcc:
        case 0xd0:
          at += 1
          break
        case 0xcd:
        case 0xd1:
          at += 2
          break
        case 0xce:
        case 0xd2:
          at += 4
          break
        case 0xcb:
        case 0xcf:
        case 0xd3:
          at += 8
          break
        case 0xdc:
        case 0xde:
          items = length(bytes, at, 2)
          isMap = token === 0xde
          at += 2
          break
        case 0xdd:
        case 0xdf:
          items = length(bytes, at, 4)
          isMap = token === 0xdf
          at += 4
          break
        case 0xc1:
          badFrame('types', 'byte 0xc1 is not msgpack')
          break
        case 0xca:
          badFrame('types', 'floats must be 64-bit, found 0xca')
          break
        default:
          badFrame('types', `extension types are not allowed, found ${hex(token)}`)
      }
    if (at > end) badFrame('complete', `a value extends ${at - end} bytes past the end`)
    if (items < 0) continue
    elements += items
    if (elements > elementsMax)
      badFrame('elements', `at least ${elements} elements`, elementsMax, elements, 'elementsMax')
    depth++
    if (depth > depthLimit)
      badFrame('depth', `nested ${depth} levels deep`, depthLimit, depth, 'depthMax')
    remaining[depth] = isMap ? items * 2 : items
    mapLevel[depth] = isMap ? 1 : 0
  }
}

/** Whether a msgpack type byte starts a string. */
export function isString(token: number): boolean {
  return (token >= 0xa0 && token < 0xc0) || (token >= 0xd9 && token <= 0xdb)
}

function length(bytes: Uint8Array, at: number, size: 1 | 2 | 4): number {
  if (at + size > bytes.length) badFrame('complete', 'the frame ends inside a length')
  let value = 0
  for (let i = 0; i < size; i++) value = value * 256 + (bytes[at + i] as number)
  return value
}

function hex(byte: number): string {
  return `0x${byte.toString(16).padStart(2, '0')}`
}

function badFrame(rule: string, reason: string): never
function badFrame(rule: string, reason: string, limit: number, actual: number, name: string): never
function badFrame(
  rule: string,
  reason: string,
  limit?: number,
  actual?: number,
  name?: string,
): never {
  if (limit === undefined) throw new LogloomError('BAD_FRAME', reason, { rule })
  throw new LogloomError('BAD_FRAME', `${reason}, the limit is ${limit} (${name})`, {
    rule,
    limit,
    actual,
  })
}
