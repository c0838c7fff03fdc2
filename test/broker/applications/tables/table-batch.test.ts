// Apply opens whatever batch is in the log, so opening one must never throw.

import { array, assert, boolean, nat, property, tuple } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { openTableBatch } from '../../../../broker/applications/tables/state/table-batch.ts'
import { toKafka } from '../../../../broker/core/batches/convert.ts'
import { wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { encodeBatch, type RecordInput } from '../../../../wire/index.ts'
import { expiresHeader, leaseHeader, tableLimits } from '../../../../wire/tables.ts'

const native = (records: readonly RecordInput[]): Uint8Array => encodeBatch(records, { now: 1 })

async function kafka(records: readonly RecordInput[]): Promise<Uint8Array> {
  const batch = await toKafka(native(records))
  return wrapInPlace(Buffer.concat([Buffer.alloc(8), batch]), 8, batch.length)
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const { rowKeyBytesMax, rowValueBytesMax, tableBatchRecordsMax } = tableLimits
const largest = { key: 'k'.repeat(rowKeyBytesMax), value: 'v'.repeat(rowValueBytesMax) }
const valid: readonly RecordInput[] = [
  { key: 'a', value: '', headers: { other: 'x', [expiresHeader]: '1700', [leaseHeader]: 'l1' } },
  { key: 'b', value: null },
]

describe.each([
  ['native', native],
  ['Kafka', kafka],
])('a %s batch', (_, encode) => {
  it('yields puts and deletes, with their expiry and lease', async () => {
    expect(openTableBatch(await encode(valid))).toEqual([
      { offsetDelta: 0, key: bytes('a'), value: bytes(''), expiresAt: 1700, lease: 'l1' },
      { offsetDelta: 1, key: bytes('b'), value: null },
    ])
    expect(openTableBatch(await encode([largest]))).toHaveLength(1)
  })

  it.each<[string, string, readonly RecordInput[]]>([
    ['INVALID_RECORD', 'record 2: a row of a table needs', [...valid, { value: 'v' }]],
    ['INVALID_RECORD', 'non-empty key', [{ key: '' }]],
    ['INVALID_RECORD', 'Unix milliseconds', [{ key: 'k', headers: { [expiresHeader]: '1e3' } }]],
    ['INVALID_RECORD', 'id of a lease', [{ key: 'k', headers: { [leaseHeader]: 'l'.repeat(65) } }]],
    [
      'INVALID_RECORD',
      'is repeated',
      [
        {
          key: 'k',
          headers: [
            [leaseHeader, 'a'],
            [leaseHeader, 'b'],
          ],
        },
      ],
    ],
    ['MESSAGE_TOO_LARGE', 'rowKeyBytesMax', [{ key: `${largest.key}k` }]],
    ['MESSAGE_TOO_LARGE', 'rowValueBytesMax', [{ key: 'k', value: `${largest.value}v` }]],
    ['MESSAGE_TOO_LARGE', 'tableBatchBytesMax', [largest, largest, largest, largest]],
    [
      'MESSAGE_TOO_LARGE',
      'tableBatchRecordsMax',
      Array.from({ length: tableBatchRecordsMax + 1 }, () => ({ key: 'k' })),
    ],
  ])('is rejected with %s: %s', async (code, text, records) => {
    expect(openTableBatch(await encode(records))).toMatchObject({
      ok: false,
      code,
      message: expect.stringContaining(text),
    })
  })

  it('is opened or rejected after any change that keeps its checksum valid', async () => {
    const good = await encode(valid)
    const outcomes = new Set<boolean>()
    const changes = array(tuple(nat(good.length - 1), nat(255)), { maxLength: 4 })
    await assert(
      property(changes, boolean(), (list, isCut) => {
        const batch = Buffer.from(isCut ? good.subarray(0, -3) : good)
        for (const [at, byte] of list) batch[at] = byte
        batch.writeUInt32BE(crc32(batch.subarray(8)), 4)
        const opened = openTableBatch(batch)
        outcomes.add('ok' in opened)
        if ('ok' in opened) expect(opened.message).not.toContain('cannot be decoded')
        else for (const { key } of opened) expect(key.length).toBeGreaterThan(0)
      }),
      { numRuns: 500 },
    )
    expect(outcomes.size).toBe(2)
  })
})
