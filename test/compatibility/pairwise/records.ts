// Dimension: the kinds of records that the writer of a case writes.

import { createHash } from 'node:crypto'
import type { Row } from './pairwise.ts'

export type Header = readonly [name: string, value: Uint8Array | null]

export interface TestRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly Header[]
  /** In ms; -1 is Kafka's "no timestamp". */
  readonly timestamp: number
}

export interface RecordKind extends Row {
  /** `largest` finds the size of the largest value that the case's writer can produce. */
  readonly records: (largest: () => Promise<number>) => TestRecord[] | Promise<TestRecord[]>
  /** Each record is written in a batch of its own. */
  readonly isAlone?: true
  /** Too slow for the quick suite. */
  readonly isSlow?: true
}

/** Ordinary records have timestamps near this one. Searches by time look for it. */
export const searchedTime = Date.UTC(2024, 0, 1)

/** An ordinary record, just after `searchedTime`. */
export function record(key: string, more: Partial<TestRecord> = {}): TestRecord {
  const value = Buffer.from(`value of ${key}`)
  return { key: Buffer.from(key), value, headers: [], timestamp: searchedTime + 1, ...more }
}

const noise = createHash('shake256', { outputLength: 2 << 20 }).digest()

/** A record whose value no codec can compress. */
export const incompressible = (bytes: number): TestRecord =>
  record('large', { value: noise.subarray(0, bytes) })

const dayMs = 86_400_000
const text = (value: string): Buffer => Buffer.from(value)
const long = (value: number): Buffer => Buffer.of(0, 0, 0, 0, 0, 0, 0, value)

const at = (...timestamps: number[]): TestRecord[] =>
  timestamps.map(timestamp => record(`at ${timestamp}`, { timestamp }))

export const recordKinds = {
  text: {
    name: 'text',
    records: () => [record('größe ✓'), record('lines', { value: text('\uFEFF"a"\r\n\0b\n') })],
  },
  binaryKeys: {
    name: 'binary keys',
    // As UTF-8, both longs decode to the same replacement character.
    records: () => [132, 133].map(n => record('', { key: long(n), value: long(n + 100) })),
  },
  empty: {
    name: 'empty keys and values',
    records: () => [record('', { value: text(''), headers: [['', text('')]] })],
  },
  nullHeaders: {
    name: 'null headers',
    records: () => [
      record('null header', {
        headers: [
          ['absent', null],
          ['empty', text('')],
        ],
      }),
    ],
  },
  repeatedHeaders: {
    name: 'repeated headers',
    records: () => [
      record('hops', {
        headers: [
          ['hop', text('a')],
          ['hop', long(200)],
          ['trace', text('b')],
        ],
      }),
    ],
  },
  tombstones: {
    name: 'tombstones',
    records: () => [
      record('deleted'),
      record('deleted', { value: null }),
      record('unknown', { value: null }),
    ],
  },
  unordered: {
    name: 'timestamps out of order',
    records: () => at(searchedTime - dayMs, searchedTime + dayMs, searchedTime - 5, searchedTime),
  },
  farApart: {
    name: 'timestamps decades apart',
    // Compared as strings, 999 is the largest of them.
    records: () => at(0, searchedTime, 999),
  },
  microseconds: {
    name: 'timestamps in microseconds',
    // Compaction removes the first one, which must then stop matching searches.
    records: () => [searchedTime * 1000, 1].map(timestamp => record('late', { timestamp })),
  },
  noTimestamp: { name: 'no timestamp', records: () => at(-1), isAlone: true },
  largest: {
    name: 'the largest record that is accepted',
    records: async largest => [incompressible(await largest())],
    isAlone: true,
    isSlow: true,
  },
  expanding: {
    name: 'a record that fits only when compressed',
    records: () => [record('large', { value: Buffer.alloc(5 << 20, 'x') })],
    isAlone: true,
    isSlow: true,
  },
} satisfies Record<string, RecordKind>
