// Creates the records of a load.

import type { Records } from './load.ts'

export interface LoadRecord {
  readonly key?: string
  readonly value: Buffer | string | object
}

/** Occurs once in each event, so that a subscriber can count events without parsing them. */
export const eventMarker = '@event@'
/** A lower bound for the distance between the markers of two events. */
export const eventBytesMin = 150

const userAgent =
  'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0'
const words = 'the quick brown fox jumps over the lazy dog 0123456789 '
const keyCount = 1_000_000
const cyclicKeyCount = 10_007
let serial = 0

const keyMakers = {
  sequential: () => `key-${serial++}`,
  cyclic: () => String(serial++ % cyclicKeyCount),
  random: () => `acct-${Math.floor(Math.random() * keyCount)}`,
} as const

/** @returns a function that creates the next record */
export function recordSource(records: Records): () => LoadRecord {
  if (!('bytes' in records)) {
    return records.value === 'event'
      ? nextEvent
      : () => ({ value: JSON.stringify(nextEvent().value) })
  }
  const { bytes, keys } = records
  const text = words.repeat(Math.ceil(bytes / words.length)).slice(0, bytes)
  const value = records.value === 'bytes' ? Buffer.from(text) : text
  if (keys === undefined) return () => ({ value })
  const nextKey = keyMakers[keys]
  return () => ({ key: nextKey(), value })
}

/** @throws unless `value` is a parsed event */
export function checkEvent(value: unknown): void {
  if ((value as { readonly type?: unknown } | null)?.type !== eventMarker)
    throw new Error(`expected an event, but received ${JSON.stringify(value)}`)
}

function nextEvent(): LoadRecord {
  const id = 1_000_000 + serial++
  // Multiplicative hashing spreads consecutive ids over the keys.
  const key = `user-${(Math.imul(id, 0x9e_37_79_b1) >>> 0) % keyCount}`
  const value = {
    id,
    type: eventMarker,
    user: key,
    page: '/items/4711',
    cents: id % 9973,
    currency: 'EUR',
    agent: userAgent,
  }
  return { key, value }
}
