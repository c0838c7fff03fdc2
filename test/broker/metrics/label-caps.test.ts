// No metric has more than `metricsTopicsMax` values of a label that holds a user's names. The labels come from the
// registry, so a new label must either be declared as bounded here, or get names from the workload.

import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import { connect } from '../../../client/index.ts'
import { httpUrl, sumOf } from '../../support/metrics-page.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const cap = 2
const names = Array.from({ length: 6 }, (_, i) => `user-${i}`)

/** Their values come from the broker's code, its settings or the cluster's topology. */
const boundedLabels = new Set(
  `acks api code commit condition direction engine from_kind kind level listener loglet_kind mechanism name node op
  operation outcome partition path peer place reason resource result role segment server stage state to_kind type
  verdict version window`.split(/\s+/),
)
/** Metrics that have one series at most. */
const singleSeries = new Set(['logloom_transaction_oldest_age_seconds'])

/** The reference is generated from the registry, and docs.test.ts compares the two. */
function metricsWithUserLabels(): readonly string[] {
  const reference = readFileSync(
    new URL('../../../docs/reference/metrics.md', import.meta.url),
    'utf8',
  )
  return [...reference.matchAll(/^- `(\w+)` \(\w+ by ([^)]*)\)/gm)]
    .filter(([, , labels = '']) => labels.match(/\w+/g)?.some(label => !boundedLabels.has(label)))
    .map(([, name = '']) => name)
    .filter(name => !singleSeries.has(name))
}

async function scrapeAfterWorkload(): Promise<string> {
  const running = await startBroker({
    data: temporaryDirectory(),
    port: 0,
    metricsTopicsMax: cap,
    metricsPerPartition: true,
  })
  const client = await connect(running.url)
  const connection = await openConnection(running.url, {})
  onTestFinished(async () => {
    await connection.close()
    await client.close()
    await running.close()
  })
  const admin = client.admin()
  for (const name of names) {
    await admin.createTopic(name, { partitions: 1, config: { 'logloom.verifiable': 'true' } })
    await client.producer({ transactionalId: name }).send(name, { value: 'v' })
    await admin.createTable(`${name}.table`)
    await client.jobs(`${name}.jobs`).add('v')
    await client.stream(name).create()
    await expect(connection.call(name, {})).rejects.toMatchObject({ code: 'UNKNOWN_OP' })
    await (await fetch(httpUrl(running, `/${name}`))).text()
  }
  for (const group of names) {
    const offsets = names.map(topic => ({ topic, partition: 0, offset: 0 }))
    await connection.call('commitOffsets', { group, offsets })
    const failures = [{ kind: 'retried', count: 1, ...offsets[0] }]
    await connection.call('reportFailures', { group, failures })
    const queue = { group: `${group}.queue`, topics: names }
    await connection.call('openShareGroup', { ...queue, autoOffsetReset: 'earliest' })
    await connection.call('shareFetch', { ...queue, memberId: group })
  }
  const paths = ['/metrics', '/metrics?names=kafka_exporter']
  const pages = paths.map(async path => (await fetch(httpUrl(running, path))).text())
  return (await Promise.all(pages)).join('\n')
}

it('caps each label with a name, and sums the rest as _other', async () => {
  const page = await scrapeAfterWorkload()
  const values = new Map<string, Set<string>>()
  const exercised = new Set<string>()
  for (const [, metric = '', labels = ''] of page.matchAll(/^(\w+)\{(.*)\} /gm)) {
    for (const [, label, value = ''] of labels.matchAll(/(\w+)="([^"]*user-[^"]*)"/g)) {
      const key = `${metric} ${label}`
      values.set(key, (values.get(key) ?? new Set()).add(value))
      exercised.add(metric)
    }
  }
  expect([...values].filter(([, { size }]) => size > cap)).toEqual([])
  expect(metricsWithUserLabels().filter(name => !exercised.has(name))).toEqual([])
  for (const name of [
    'logloom_consumer_group_lag_records',
    'logloom_share_group_lag_records',
    'kafka_consumergroup_lag_sum',
  ])
    expect(sumOf(page, name), name).toBe(cap * names.length)
})
