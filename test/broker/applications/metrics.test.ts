// The metrics of tables and leases.

import { expect, it, onTestFinished, vi } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { httpUrl, scrape, valueOf } from '../../support/metrics-page.ts'
import { untilMetric } from '../gateway/scrape.ts'

it('reports tables up to metricsTopicsMax, and counts operations by result', async () => {
  const running = await startBroker({
    loglet: 'memory',
    port: 0,
    metricsTopicsMax: 1,
    tablesBytesMax: 1 << 20,
  })
  const client = await connect(running.url)
  onTestFinished(async () => {
    await client.close()
    await running.close()
  })
  await client.admin().createTopic('plain')
  for (const name of ['a', 'b', 'c']) {
    await client.admin().createTable(name)
    await client.table(name).put('key', 'value')
  }
  const table = client.table('a')
  await expect(table.put('key', '', { ifRevision: null })).rejects.toMatchObject({
    code: 'CONFLICT',
  })
  await table.get('key')
  await (await fetch(httpUrl(running, '/tables/a/rows/key'))).text()
  await table.watch()[Symbol.asyncIterator]().next()
  await client.lease({ ttlMs: 600_000 })
  await table.put('brief', '', { ttlMs: 1 })
  await untilMetric(running, 'logloom_table_expired_rows_total', rows => rows === 1)
  // The real value drops whenever the state is stored.
  vi.spyOn(running.broker, 'unstoredRowBytes', 'get').mockReturnValue(123)
  const page = await scrape(running)
  const expected = {
    'logloom_table_rows{table="a"}': 1,
    'logloom_table_rows{table="_other"}': 2,
    'logloom_table_size_bytes{table="_other"}': 16,
    logloom_tables_usage_ratio: (3 * (8 + 32)) / 2 ** 20,
    'logloom_operations_total{op="commit",code="ok"}': 4,
    'logloom_operations_total{op="commit",code="CONFLICT"}': 1,
    'logloom_operations_total{op="lookup",code="ok"}': 2,
    logloom_table_watchers: 1,
    logloom_leases: 1,
    logloom_unstored_row_bytes: 123,
  }
  const actual = Object.keys(expected).map(series => [series, valueOf(page, series)])
  expect(Object.fromEntries(actual)).toEqual(expected)
})
