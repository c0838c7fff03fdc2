// The test vectors of docs/internals/protocol.md match the code. Authors of other clients rely on them.
//
// In a hex block, two spaces start a comment. A JSON block has one record per line.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import {
  batchHeaderBytes,
  decodeBatch,
  encodeBatch,
  readBatchHeader,
} from '../../../wire/batches/batch.ts'
import { murmur2, partitionForKey } from '../../../wire/batches/partitioner.ts'

const page = readFileSync(
  fileURLToPath(new URL('../../../docs/internals/protocol.md', import.meta.url)),
  'utf8',
)

interface ShownRecord {
  readonly offsetDelta: number
  readonly timestamp: number
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly (readonly [string, string])[]
}

/** The text between a heading and the next one. */
function section(heading: string): string {
  const [, below = ''] = page.split(`\n### ${heading}\n`)
  return below.split(/\n##+ /)[0] ?? ''
}

function bytesOf(block: string): Buffer {
  const digits = block.split('\n').map(line => (line.split('  ')[0] ?? '').replaceAll(' ', ''))
  return Buffer.from(digits.join(''), 'hex')
}

const vectors = section('4.2 Test vectors')
const blocks = [...vectors.matchAll(/```(json)?\n(.*?)\n```/gs)]
const [plain = '', compressed = '', body = ''] = blocks
  .filter(([, kind]) => kind === undefined)
  .map(([, , text = '']) => text)
const [plainRecords = [], compressedRecords = []] = blocks
  .filter(([, kind]) => kind === 'json')
  .map(([, , text = '']) => text.split('\n').map(line => JSON.parse(line) as ShownRecord))

async function recordsIn(batch: Uint8Array): Promise<readonly ShownRecord[]> {
  const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString()
  return (await decodeBatch(batch)).map(({ offsetDelta, timestamp, key, value, headers }) => ({
    offsetDelta,
    timestamp,
    key: text(key),
    value: text(value),
    headers: headers.map(([name, header]) => [name, Buffer.from(header).toString()] as const),
  }))
}

describe('the batches in docs/internals/protocol.md', () => {
  it('decode to the documented records', async () => {
    expect(plainRecords).toHaveLength(2)
    expect(compressedRecords).toHaveLength(2)
    expect(await recordsIn(bytesOf(plain))).toEqual(plainRecords)
    expect(await recordsIn(bytesOf(compressed))).toEqual(compressedRecords)
  })

  it('are annotated with their actual header values', () => {
    for (const block of [plain, compressed]) {
      const { codec, sparse, keyed, ...numbers } = readBatchHeader(bytesOf(block))
      const flags = [sparse ? 'sparse' : '', keyed ? 'keyed' : ''].filter(Boolean).join(', ')
      expect(block).toContain(`codec ${codec}, flags: ${flags}, zero`)
      for (const [name, value] of Object.entries(numbers))
        expect(block).toMatch(new RegExp(` ${name} ${String(value)}$`, 'm'))
    }
  })

  it('are reproduced byte for byte by the encoder if uncompressed', () => {
    const { producerId, producerEpoch, baseSequence } = readBatchHeader(bytesOf(plain))
    const producer = { producerId, producerEpoch, baseSequence }
    const encoded = encodeBatch(plainRecords, { now: 0, producer })
    expect(Buffer.from(encoded).toString('hex')).toBe(bytesOf(plain).toString('hex'))
  })

  it('decompress to the documented body', () => {
    const raw = gunzipSync(bytesOf(compressed).subarray(batchHeaderBytes))
    expect(raw.toString('hex')).toBe(bytesOf(body).toString('hex'))
  })
})

describe('the keys in docs/internals/protocol.md', () => {
  const rows = [...section('3.2 Partitioning by key').matchAll(/^\| (.+) \|$/gm)]
    .slice(2)
    .map(([, row = '']) => row.split('|').map(cell => cell.trim().replaceAll('`', '')))

  it('have the documented hashes and partitions', () => {
    expect(rows.length).toBeGreaterThan(5)
    for (const [text = '', hex = '', ...numbers] of rows) {
      const key = Buffer.from(hex, 'hex')
      if (!text.startsWith('(')) expect(key.toString()).toBe(text)
      const hash = murmur2(key)
      const partitions = [partitionForKey(key, 3), partitionForKey(key, 12)]
      expect(numbers.map(Number), text).toEqual([hash, hash & 0x7fffffff, ...partitions])
    }
  })
})
