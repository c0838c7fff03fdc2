// The key layout of a loglet. Metadata is encoded in the keys where possible, so that one list request returns it.
//
//   ID/b/BLOCK                       a block (format.ts): entries, or the seal
//   ID/i/PAGE.TAIL                   an index page (index-page.ts); TAIL is the first position after it
//   ID/m/0                           removal marker; never deleted
//   ID/m/1.TAIL.BLOCK                seal marker: BLOCK sealed the log at TAIL; holds the last index page
//   ID/m/2.TRIM.BLOCK.FIRST.NONCE    trim marker: [0, TRIM) is trimmed, and blocks before BLOCK may be deleted
//   ID/m/3.NEXT                      successor marker: the log continues in loglet NEXT, in another store
//
// Numbers have 16 digits. Trim markers store TRIM and BLOCK inverted, so that the newest sorts first. `create` stores a
// marker for trim point 0: a loglet without a trim marker does not exist.

const numberMax = Number.MAX_SAFE_INTEGER
const digits = (n: number): string => String(n).padStart(16, '0')
const invertedDigits = (n: number): string => digits(numberMax - n)

/** Everything that a reader needs to know about earlier blocks in order to resume at `block`. */
export interface ResumePoint {
  readonly block: number
  /** First position at or after that block. */
  readonly first: number
  /** The nonce of the last valid block before it. */
  readonly nonce: string
}

export interface TrimMarker {
  /** Positions below this are trimmed. */
  readonly before: number
  /** Where the remaining log starts. Earlier blocks may be deleted. */
  readonly resumePoint: ResumePoint
}

export interface SealMarker {
  readonly key: string
  readonly tail: number
}

/** The object next to the loglets that holds the log's metastore, if the store has it. */
export const metaStoreKey = 'metastore'

export const blockPrefix = (id: string): string => `${id}/b/`
export const pagePrefix = (id: string): string => `${id}/i/`
export const markerPrefix = (id: string): string => `${id}/m/`
const sealPrefix = (id: string): string => `${markerPrefix(id)}1.`
export const successorPrefix = (id: string): string => `${markerPrefix(id)}3.`
export const trimPrefix = (id: string): string => `${markerPrefix(id)}2.`

export const blockKey = (id: string, block: number): string => blockPrefix(id) + digits(block)

export const pageKey = (id: string, page: number, tail: number): string =>
  `${pagePrefix(id)}${digits(page)}.${digits(tail)}`

/** Sorts before the keys of this page and all later pages. */
export const beforePage = (id: string, page: number): string => pagePrefix(id) + digits(page)

export const removedKey = (id: string): string => `${markerPrefix(id)}0`

export const sealKey = (id: string, tail: number, block: number): string =>
  `${sealPrefix(id)}${digits(tail)}.${digits(block)}`

export const trimKey = (id: string, { before, resumePoint }: TrimMarker): string =>
  `${trimPrefix(id)}${invertedDigits(before)}.${invertedDigits(resumePoint.block)}.` +
  `${digits(resumePoint.first)}.${resumePoint.nonce}`

/** @throws {Error} if the key is not a page key */
export function parsePageKey(key: string): { readonly page: number; readonly tail: number } {
  const [page, tail] = numbersOf(key, 2)
  return { page: page as number, tail: tail as number }
}

export function parseSealKey(id: string, key: string): SealMarker | undefined {
  if (!key.startsWith(sealPrefix(id))) return undefined
  return { key, tail: Number(key.slice(sealPrefix(id).length).split('.')[0]) }
}

export function parseTrimKey(id: string, key: string): TrimMarker | undefined {
  if (!key.startsWith(trimPrefix(id))) return undefined
  const [before, block, first, nonce] = key.slice(trimPrefix(id).length).split('.')
  return {
    before: numberMax - Number(before),
    resumePoint: { block: numberMax - Number(block), first: Number(first), nonce: nonce as string },
  }
}

function numbersOf(key: string, count: number): readonly number[] {
  const numbers = key
    .slice(key.lastIndexOf('/') + 1)
    .split('.')
    .map(Number)
  if (numbers.length === count && numbers.every(Number.isSafeInteger)) return numbers
  throw new Error(`the key ${key} does not belong to a log`)
}

/** Whether the key names a block, which is immutable. */
export const isBlockKey = (key: string): boolean => /\/b\/\d{16}$/.test(key)

/** The number of a block; undefined for other keys. */
export function parseBlockKey(key: string): number | undefined {
  return isBlockKey(key) ? Number(key.slice(key.lastIndexOf('/') + 1)) : undefined
}
