// The scenario old-records selects its cases, notices wrong records, and relates the right rows.

import { describe, expect, it } from 'vitest'
import { type TalliedRecord, Tally } from '../../bench/load/tally.ts'
import { selectCases } from '../../bench/old-records/conditions.ts'
import { goalsTable } from '../../bench/old-records/goals.ts'
import type {
  ClientName,
  OldRecordsParams,
  ReadRow,
  SideName,
} from '../../bench/old-records/result.ts'
import { oldRecords } from '../../bench/old-records/scenario.ts'

const params = oldRecords.params.short as OldRecordsParams

describe('the cases', () => {
  const select = (changes: Partial<OldRecordsParams>): readonly string[] =>
    selectCases({ ...params, ...changes }).map(
      ({ name, topic, clients }) =>
        `${name}:${topic.partitions} ${topic.records} ${clients.join()}`,
    )

  it('are chosen by condition, partition count and client, and run warm before cold', () => {
    expect(
      select({ conditions: ['tenfold', 'cold', 'warm:1000', 'http'], clients: ['sdk'] }),
    ).toEqual([
      'warm:1000 1000000 sdk',
      'cold:100 1000000 sdk',
      'cold:1000 1000000 sdk',
      'tenfold:100 10000000 sdk',
    ])
  })

  it('reject a selection that would measure nothing', () => {
    expect(() => select({ conditions: ['warm:7'] })).toThrow('warm:7 is unknown')
    expect(() => select({ conditions: ['http'], clients: ['java'] })).toThrow('none of these')
  })
})

describe('the checksum', () => {
  type Text = TalliedRecord<string> & { readonly key: string; readonly value: string }
  const first: Text = { partition: 1, offset: 0, timestamp: 1.8e12, key: 'k1', value: 'abcde' }
  const second: Text = { partition: 1, offset: 1, timestamp: 1.8e12, key: 'k2', value: 'vwxyz' }
  const checksumOf = (...records: readonly Text[]): number => {
    const tally = new Tally()
    for (const record of records) tally.addText(record)
    return tally.checksum
  }

  it('is the same for bytes and for text, in any order', () => {
    const tally = new Tally()
    for (const { key, value, ...rest } of [second, first])
      tally.add({ ...rest, key: Buffer.from(key), value: Buffer.from(value) })
    expect([tally.records, tally.checksum]).toEqual([2, checksumOf(first, second)])
  })

  it.each<Partial<Text>>([
    { partition: 2 },
    { offset: 2 },
    { timestamp: 1.8e12 + 1 },
    { key: 'k3' },
    { value: 'Vwxyz' },
    { value: 'vwXyz' },
    { value: 'vwxyZ' },
    { value: 'vwxz' },
  ])('changes if a record has %j', change => {
    expect(checksumOf(first, { ...second, ...change })).not.toBe(checksumOf(first, second))
  })

  it('changes if two records swap their offsets', () => {
    const swapped = checksumOf({ ...first, offset: 1 }, { ...second, offset: 0 })
    expect(swapped).not.toBe(checksumOf(first, second))
  })
})

it('compares each client with its peer at the same partition count', () => {
  const rest = { clientUs: null, deviceBytes: 0, deviceRequests: null, closeMs: 0 }
  const row = (
    client: ClientName,
    side: SideName,
    recordsPerSecond: number,
    cpuUs = 1,
  ): ReadRow => ({
    condition: 'warm',
    partitions: 100,
    client,
    side,
    rounds: [{ ...rest, recordsPerSecond, cpuUs }],
  })
  const rows = [
    { ...row('java', 'kafka', 1), partitions: 1000 },
    row('sdk', 'baseline', 1),
    row('sdk', 'logloom', 800, 3),
    row('sdk-group', 'logloom', 1500),
    row('java', 'logloom', 900, 2),
    row('java-group', 'logloom', 1200),
    row('java', 'kafka', 1000),
    row('java-group', 'kafka', 2000),
    row('platformatic', 'kafka', 200),
  ]
  expect(goalsTable({ fills: [], acksAtRest: [], rows }).split('\n').slice(2, 7)).toEqual([
    '| 100 partitions, the SDK vs platformatic on Kafka | 4.00 | ≥ 3 | met |',
    '| 100 partitions, the SDK vs Java on Kafka | 0.8 | ≥ 0.9 | MISSED |',
    '| 100 partitions, an SDK group vs a Java group on Kafka | 0.75 | ≥ 0.7 | met |',
    '| 100 partitions, a Java group vs the same on Kafka | 0.6 | ≥ 0.7 | MISSED |',
    "| 100 partitions, Logloom's CPU for the SDK vs for Java | 1.50 | ≤ 1.3 | MISSED |",
  ])
})
