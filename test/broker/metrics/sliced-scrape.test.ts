// The test runs a scrape step by step, and changes the broker's state between the steps.

import { expect, it, onTestFinished, vi } from 'vitest'
import type { Steps } from '../../../broker/core/state/steps.ts'
import { GatewayStats } from '../../../broker/core/stats/stats.ts'
import { Families } from '../../../broker/metrics/families.ts'
import { groupMetrics, shareGroupMetrics } from '../../../broker/metrics/group-metrics.ts'
import { kafkaExporterPage } from '../../../broker/metrics/kafka-exporter.ts'
import { LogStats } from '../../../broker/metrics/log-stats.ts'
import { TextWriter } from '../../../broker/metrics/text-format.ts'
import { topicMetrics } from '../../../broker/metrics/topic-metrics.ts'
import { startBroker } from '../../../broker/start/start-broker.ts'
import { connect } from '../../../client/index.ts'
import { runUnsliced } from '../../../wire/async/time-slice.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { until } from '../../support/until.ts'

/** The group `g` and the share group `s` lag by one record on both partitions of the topics `a` and `b`. */
async function start() {
  const running = await startBroker({ loglet: 'memory', port: 0, logLevel: 'fatal' })
  const [client, raw] = [await connect(running.url), await RawClient.connect(running.url)]
  onTestFinished(async () => {
    vi.restoreAllMocks()
    raw.ws.terminate()
    await client.close()
    await running.close()
  })
  const [admin, { broker }] = [client.admin(), running]
  const commit = (topics: string[]) => admin.resetOffsets('g', { topics, to: 'beginning' })
  const create = async (topic: string): Promise<void> => {
    await admin.createTopic(topic, { partitions: 2 })
    const producer = client.producer()
    await Promise.all([0, 1].map(partition => producer.send(topic, { value: 'v' }, { partition })))
    await commit([topic])
    await raw.call('openShareGroup', { group: 's', topics: [topic], autoOffsetReset: 'earliest' })
  }
  await create('a')
  await create('b')
  const sources = { broker, gateway: new GatewayStats(10), log: new LogStats(), perPartition: true }
  const families = new Families()
  for (const declare of [topicMetrics, groupMetrics, shareGroupMetrics]) declare(families, sources)
  /** The samples of both pages, without those that depend on the time. */
  function* scrape(): Steps<readonly string[]> {
    const writer = new TextWriter()
    yield* families.render(writer)
    const page = Buffer.concat([...writer.finish(), ...(yield* kafkaExporterPage(sources))])
    return String(page).match(/^(?!\w+_seconds)\w.*/gm) ?? []
  }
  return { running, broker, client, admin, create, commit, scrape }
}

it('reads the lag of at most one partition in a step, also for stalled members', async () => {
  const { broker, client, scrape } = await start()
  const consumer = client.consumer({ groupId: 'g', topics: ['a', 'b'], autoCommit: false })
  await consumer[Symbol.asyncIterator]().next()
  await until(() => broker.group('g')?.claims.size === 4)
  const stalled = 'logloom_consumer_group_stalled_members{group="g"}'
  expect(runUnsliced(scrape())).toContain(`${stalled} 0`)
  vi.spyOn(broker, 'now', 'get').mockReturnValue(broker.now + 300_000)
  const reads = [vi.spyOn(broker, 'lagRecords'), vi.spyOn(broker, 'lagMs').mockReturnValue(300_000)]
  const counts = new Set<number>()
  for (const _ of scrape()) {
    for (const read of reads) counts.add(read.mock.calls.length)
    vi.clearAllMocks()
  }
  expect(counts).toEqual(new Set([0, 1]))
  expect(runUnsliced(scrape())).toContain(`${stalled} 1`)
})

it.each(['topic', 'group'])(
  'has no duplicate or partial series if a %s is recreated at a pause',
  async kind => {
    const { admin, create, commit, scrape } = await start()
    const complete = runUnsliced(scrape())
    expect(complete).toEqual(
      expect.arrayContaining([
        'logloom_consumer_group_lag_records{group="g",topic="a"} 2',
        'logloom_share_group_lag_records{group="s",topic="a"} 2',
        'kafka_consumergroup_lag_sum{consumergroup="g",topic="a"} 2',
      ]),
    )
    // One scrape waits at each pause.
    const paused = Array.from(scrape(), (_, pause) => {
      const steps = scrape()
      for (let i = 0; i <= pause; i++) steps.next()
      return steps
    })
    if (kind === 'topic') await admin.deleteTopic('a').then(() => create('a'))
    else await admin.deleteGroup('g').then(() => commit(['a', 'b']))
    const unaffected = complete.filter(line => !line.includes(kind === 'topic' ? '"a"' : '"g"'))
    for (const steps of paused) {
      const samples = runUnsliced(steps)
      expect(new Set(samples).size).toBe(samples.length)
      expect(samples.filter(line => !complete.includes(line))).toEqual([])
      expect(unaffected.filter(line => !samples.includes(line))).toEqual([])
    }
  },
)

it.each(['/metrics', '/metrics?names=kafka_exporter'])(
  '%s fails as a whole, then recovers',
  async path => {
    const { running, broker } = await start()
    const failing = vi.spyOn(broker, 'lagRecords').mockImplementation(() => {
      throw new Error('in mid-page')
    })
    await expect(fetch(httpUrl(running, path))).rejects.toThrow('fetch failed')
    failing.mockRestore()
    const response = await fetch(httpUrl(running, path))
    expect(await response.text()).toContain('group="g",topic="b"} 2\n')
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'content-type': 'text/plain; version=0.0.4; charset=utf-8',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'transfer-encoding': 'chunked',
    })
  },
)
