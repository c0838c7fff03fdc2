// The keys and values of the `everyday` scenario. Each follows from its serial number, so that a read can be checked.

import { hash } from 'node:crypto'

const startsMax = 1 << 20
/** Pseudorandom, so that compression gains little. */
const letters = hash('shake256', 'everyday', {
  outputLength: startsMax,
  outputEncoding: 'base64url',
})
const concurrentWrites = 500

export interface Document {
  readonly n: number
  readonly text: string
}

export function textOf(serial: number, bytes: number): string {
  const start = (serial * 101) % startsMax
  return letters.slice(start, start + bytes)
}

/** Its JSON has about this size. */
export const documentOf = (n: number, bytes: number): Document => ({
  n,
  text: textOf(n, bytes - 20),
})

/** Consecutive numbers give keys that are far apart in key order. */
export function keysOf(count: number): (serial: number) => string {
  const keys = range(count, i => `key-${hash('md5', String(i)).slice(0, 12)}`)
  return serial => keys[serial % count] as string
}

export const range = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i))

/** Calls `write` for 0 to `count` - 1, many at a time. */
export async function fill(count: number, write: (i: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < count; at += concurrentWrites)
    await Promise.all(range(Math.min(concurrentWrites, count - at), i => write(at + i)))
}
