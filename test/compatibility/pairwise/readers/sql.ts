// SQL readers: a topic's records through its metadata columns, and a table's rows.

import { expect } from 'vitest'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../broker/applications/sql/session/session.ts'
import { LogloomError } from '../../../../wire/index.ts'
import { type Result, resultsOf } from '../../../support/broker/applications/sql/harness.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { fromJson } from '../clients.ts'
import { searchedTime } from '../records.ts'
import type { Read, Reader } from './reader.ts'

/** All cases share it, one statement at a time. It ends with this process. */
const engine = new EngineProcess({ isConfined: true })
let previous: Promise<unknown> = Promise.resolve()

function query({ broker }: Read, text: string): Promise<Result> {
  const result = previous.then(() =>
    connected(broker.running.url, async to => {
      const session = new SqlSession(
        (op, fields, signal) => to.call(op, fields, { signal }),
        engine,
      )
      return (await resultsOf(session, text))[0] as Result
    }),
  )
  previous = result.catch(() => {})
  return result
}

/** Reports the warning once for each unreadable record. */
function report({ seen }: Read, { recordsUnreadable, rows, warnings }: Result): void {
  for (const [partition, offset, timestamp, key = null, value = null, headers] of rows)
    seen.records.push(
      fromJson({
        partition: Number(partition),
        offset: Number(offset),
        timestamp: Number(timestamp),
        key,
        value,
        headers: JSON.parse(headers as string),
      }),
    )
  for (let i = 0; i < recordsUnreadable; i++) seen.warnings.push(warnings.join())
}

/** Reads the offsets from `first` to `last`. After LOG_LOST, it excludes the lost offsets, as the error's hint says. */
async function scan(
  read: Read,
  partition: number,
  first: number,
  last = Number.MAX_SAFE_INTEGER,
): Promise<void> {
  const columns = '_partition, _offset, epoch_ms(_timestamp), _key, _value'
  const from = `from ${read.topic} where _partition = ${partition}`
  const range = `${from} and _offset between ${first} and ${last}`
  let result: Result
  try {
    result = await query(read, `select ${columns}, _headers ${range} order by _offset`)
  } catch (error) {
    if (!(error instanceof LogloomError) || error.code !== 'LOG_LOST') throw error
    const [, offset, end] = /offsets (\d+) to (\d+)/.exec(error.message) as RegExpExecArray
    read.seen.gaps.push({ partition, type: 'lost', offset: Number(offset), next: Number(end) + 1 })
    await scan(read, partition, first, Number(offset) - 1)
    return scan(read, partition, Number(end) + 1, last)
  }
  report(read, result)

  // Without `_headers` another decoder reads the batches, and these statements each use another pushdown.
  const rows = result.rows.map(row => row.slice(0, -1))
  const select = async (rest: string) => (await query(read, `select ${columns} ${rest}`)).rows
  expect(await select(`${range} order by _offset`)).toEqual(rows)
  const since = `_timestamp >= '${new Date(searchedTime).toISOString()}'`
  expect(await select(`${range} and ${since} order by _offset`)).toEqual(
    rows.filter(([, , timestamp]) => Number(timestamp) >= searchedTime),
  )
  if (last !== Number.MAX_SAFE_INTEGER) return
  // With a larger limit it would read all of so small a topic, including lost offsets.
  const newest = rows.slice(-2).reverse()
  expect(await select(`${from} order by _offset desc limit ${newest.length}`)).toEqual(newest)
}

const sql = { isSlow: true, isText: true } as const

export const sqlTopicReader: Reader = {
  ...sql,
  name: 'SQL',
  view: 'committed',
  reports: { lost: 'gap' },
  async read(read) {
    for (let partition = 0; partition < read.partitions; partition++)
      await scan(read, partition, partition === 0 ? read.from : 0)
  },
}

export const sqlRowReader: Reader = {
  ...sql,
  name: 'SQL of rows',
  view: 'rows',
  reports: {},
  async read(read) {
    // The keys that are not UTF-8 start with a zero byte, and were written in key order.
    const order = 'order by _key nulls first, _revision'
    const text = `select 0, _revision, 0, _key, _value, '{}' from ${read.topic} ${order}`
    report(read, await query(read, text))
  },
}
