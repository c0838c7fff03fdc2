// Small values that are expensive to handle: patterns, SQL statements and compressed batches.

import { gzipSync } from 'node:zlib'
import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import { batchHeaderBytes, encodeBatch, withBody } from '../../../wire/batches/batch.ts'
import { large } from './names.ts'

/** Values by the name of their variant. */
export type NamedValues = Readonly<Record<string, unknown>>

const patterns: NamedValues = {
  'case-insensitive ranges': `(?i)${'[B-\u{1E942}]'.repeat(1000)}`,
  'nested repetition': '((a{30}){30}){30}',
  backtracking: `${'(.*)*'.repeat(30)}x`,
  'Unicode classes': '[\\pL\\pN]?'.repeat(700),
  alternatives: Array.from({ length: 800 }, (_, i) => `.*${i}x`).join('|'),
}

const statements: NamedValues = {
  'long sum': `select 1${'+1'.repeat(899)}`,
  'large row': "select repeat('x', 30000000)",
  'large rows': "select repeat('x', 1000000) from range(100)",
  'many columns': `select ${Array.from({ length: 5000 }, (_, i) => i).join()}`,
  'many statements': 'begin;rollback;'.repeat(20_000),
  'many scans': Array(100).fill(`select count(*) from ${large.table}`).join(' union all '),
}

/** Just within the limit for a decompressed batch. */
const bombBytes = 60 << 20
const bombRecords = 250_000

/** The costly values for a field, by its name or its sample value. */
export function costlyValues(field: string, sample: unknown): NamedValues {
  if (/^pattern$|Pattern$|Regex$/.test(field)) return patterns
  if (isStatement(sample)) return statements
  if (!(sample instanceof Uint8Array)) return {}
  if (field === 'records') return (kafkaBombs ??= bombs(gzippedKafkaBatch))
  return /^batch(es)?$/.test(field) ? (sdkBombs ??= bombs(gzippedSdkBatch)) : {}
}

export function isStatement(value: unknown): boolean {
  return typeof value === 'string' && value.startsWith('select ')
}

let kafkaBombs: NamedValues | undefined
let sdkBombs: NamedValues | undefined

function bombs(encode: (count: number, value: Buffer) => Uint8Array): NamedValues {
  return {
    'gzipped large record': encode(1, Buffer.alloc(bombBytes)),
    'gzipped small records': encode(bombRecords, Buffer.alloc(0)),
  }
}

function gzippedSdkBatch(count: number, value: Buffer): Uint8Array {
  const batch = encodeBatch(
    Array.from({ length: count }, () => ({ value })),
    { now: Date.now() },
  )
  return withBody(batch, gzipSync(batch.subarray(batchHeaderBytes)), 'gzip')
}

function gzippedKafkaBatch(count: number, value: Buffer): Uint8Array {
  return kafkaRecords(count, value, true)
}

/** A Kafka batch of `count` records with the same value. */
export function kafkaRecords(count: number, value: Buffer, isGzipped = false): Uint8Array {
  const writer = new RecordWriter()
  const timestamp = Date.now()
  for (let i = 0; i < count; i++)
    writer.add({ offsetDelta: i, timestamp, key: null, value, headers: [] }, 0)
  return kafkaBatch(isGzipped ? gzipSync(writer.done()) : writer.done(), {
    attributes: isGzipped ? 1 : 0,
    span: count,
    count,
    baseTimestamp: timestamp,
    maxTimestamp: timestamp,
  })
}
