// The 22 queries of TPC-H at scale factor 0.01, over topics of four partitions. Each must give the same column types
// and rows as DuckDB on the generated Parquet files, and the answer that Trino's TPC-H package publishes.

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import type { SqlCell } from '../../../../wire/sql.ts'
import { openSql, type TestSql } from '../../../support/broker/applications/sql/harness.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'
import { sqlToolsDirectory } from './installed.ts'

const tools = sqlToolsDirectory()
const partitions = 4

describe.skipIf(tools === undefined)('TPC-H (needs LOGLOOM_TEST_SQL)', () => {
  const directory = suiteDirectory()
  let broker: RunningBroker
  let sql: TestSql
  let duckdb: DuckDBConnection

  beforeAll(async () => {
    execFileSync(`${tools}/venv/bin/tpchgen-cli`, ['parquet', '-s', '0.01', '-o', directory])
    broker = await startBroker({ loglet: 'memory', port: 0 })
    sql = await openSql(broker.url)
    const options = { threads: '1', autoinstall_known_extensions: 'false' }
    duckdb = await (await DuckDBInstance.create(':memory:', options)).connect()
    for (const file of readdirSync(directory)) await load(file.replace('.parquet', ''), file)
  })

  afterAll(async () => {
    duckdb.closeSync()
    await sql.close()
    await broker.close()
  })

  /** Produces the rows as JSON, keyed by their first column. */
  async function load(topic: string, file: string): Promise<void> {
    await duckdb.run(`create view ${topic} as from '${join(directory, file)}'`)
    const columns = (await cellsOf(`describe ${topic}`)).map(([name, type]) => `${name} ${type}`)
    const client = await connect(broker.url)
    const config = { 'logloom.sql.columns': columns.join(', ') }
    await client.admin().createTopic({ topic, partitions, config })
    const producer = client.producer()
    const rows = await cellsOf(`select #1, to_json(r) from ${topic} r`)
    await Promise.all(
      rows.map(([key = null, value = null]) => producer.send(topic, { key, value })),
    )
    await client.close()
  }

  async function cellsOf(text: string): Promise<SqlCell[][]> {
    const rows = (await duckdb.runAndReadAll(text)).getRows()
    return rows.map(row => row.map(value => (value === null ? null : String(value))))
  }

  it('has records in all partitions', async () => {
    const { rows } = await sql.run('select count(*), count(distinct _partition) from lineitem')
    expect(rows).toEqual([['60175', `${partitions}`]])
  })

  it.each(Array.from({ length: 22 }, (_, i) => i + 1))('answers query %i', async n => {
    const read = (extension: string): string =>
      readFileSync(`${tools}/io/trino/tpch/queries/q${n}.${extension}`, 'utf8')
        .replace(/^--.*\n/gm, '')
        .trim()
    // Query 15 creates a view.
    const text = read('sql')
      .replace(/create (?:or replace )?view (\w+) as([^;]*);/i, 'with $1 as ($2)')
      .replace(/;$/, '')
    const { columns, rows } = await sql.run(text)

    const types = (await cellsOf(`describe ${text}`)).map(([, type]) => type)
    expect(columns.map(({ type }) => type)).toEqual(types)
    // A floating-point sum depends on the order of its terms.
    const rounded = (row: readonly SqlCell[]): SqlCell[] =>
      row.map((cell, i) => (types[i] === 'DOUBLE' ? cell && Number(cell).toPrecision(12) : cell))
    expect(rows.map(rounded)).toEqual((await cellsOf(text)).map(rounded))

    const published = read('result')
      .split('\n')
      .map(line => line.split('|').slice(0, columns.length))
    const comparable = rows.map((row, r) =>
      row.map((cell, c) => {
        const answer = published[r]?.[c]?.trim()
        // The published answers have fewer digits.
        return Math.abs(Number(cell) - Number(answer)) <= 0.01 ? answer : `${cell}`.trim()
      }),
    )
    expect(comparable).toEqual(published.map(row => row.map(answer => answer.trim())))
  })
})
