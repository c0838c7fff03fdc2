// The manual's daily counts of real flights, shuffled and partly late, equal those of Kafka Streams on the same topic,
// although the worker and the broker are killed.
//
// Areas: docs/develop

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { connect, type WindowResult } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { javaOptions, quickStartOptions } from '../../harness/kafka.ts'
import { type LaunchedProcess, startProgram } from '../../harness/processes.ts'
import { flightsPath, startBrokerProcess } from '../../support/broker-process.ts'
import { readPages } from '../../support/docs/pages.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { toolsDirectory } from '../../support/tools-directory.ts'
import { until } from '../../support/until.ts'
import { committed, readAll } from './model.ts'

const partitions = 4
const streamsProgram = fileURLToPath(new URL('DailyFlights.java', import.meta.url))
const sample =
  readPages()
    .find(({ name }) => name === 'docs/develop/windows.md')
    ?.blocks.find(({ text }) => text.startsWith('// daily.mjs\n'))
    ?.text.replace('// daily.mjs\n', '') ?? ''

function shuffledFlights(): readonly string[] {
  const random = new FuzzRandom(testSeed)
  const lines = gunzipSync(readFileSync(flightsPath)).toString().trim().split('\n')
  // A day has about 220 flights.
  const moved = lines.map((line, i) => ({
    line,
    at: i + random.below(random.oneIn(20) ? 500 : 20),
  }))
  return moved.sort((a, b) => a.at - b.at).map(({ line }) => line)
}

it('the daily counts take ten lines', () => {
  expect(sample).toContain('aggregate(')
  expect(sample.trim().split('\n').length).toBeLessThanOrEqual(10)
})

it.skipIf(toolsDirectory === '' && process.env['CI'] !== 'true')(
  "the daily counts equal Kafka Streams' (needs LOGLOOM_TEST_TOOLS)",
  async () => {
    const [options, state] = [
      { data: temporaryDirectory(), port: await freePort() },
      temporaryDirectory(),
    ]
    let broker = await startBrokerProcess(options)
    const { host } = new URL(broker.url)
    const client = await connect(broker.url)
    const started: LaunchedProcess[] = []
    onTestFinished(async () => {
      await Promise.all([client.close(), ...started.map(each => each.stop('SIGKILL'))])
      await broker.stop()
    })
    const code = sample.replace('localhost:5640', host)
    const startWorker = () =>
      started.push(startProgram(process.execPath, ['--input-type=module', '--eval', code]))
    for (const topic of ['flights', 'daily-flights', 'streams-flights'])
      await client.admin().createTopic(topic, { partitions })
    const flights = shuffledFlights()
    const producer = client.producer()
    const feed = async (from: number, to: number): Promise<void> => {
      for (const value of flights.slice(from, to))
        producer.enqueue('flights', {
          key: (JSON.parse(value) as { origin: string }).origin,
          value,
        })
      await producer.flush()
      await until(async () => (await committed(client, 'daily')) > from)
    }

    startWorker()
    await feed(0, 7000)
    startWorker()
    await started[0]?.stop('SIGKILL')
    await feed(7000, 14_000)
    await broker.kill('SIGKILL')
    broker = await startBrokerProcess(options)
    await feed(14_000, flights.length)
    const closing = { key: 'END', value: { date: '2002/01/01 00:00', origin: 'END' } }
    for (let partition = 0; partition < partitions; partition++)
      await producer.send('flights', closing, { partition })

    const java = [...javaOptions(`${toolsDirectory}/kafka/lib/*`), ...quickStartOptions]
    const streams = startProgram('java', [...java, streamsProgram, host, state])
    started.push(streams)
    await until(async () => {
      if (streams.child.exitCode !== null) throw new Error(streams.stderr())
      return (await committed(client, 'streams')) === flights.length + partitions
    }, 400_000)
    const resultsOf = async (topic: string) =>
      (await readAll<WindowResult<number>>(client, topic)).sort(
        (a, b) => a.start - b.start || a.key.localeCompare(b.key),
      )
    const expected = await resultsOf('streams-flights')
    const counted = expected.reduce((sum, { value }) => sum + value, 0)
    expect(counted).toBeGreaterThan(0.9 * flights.length)
    expect(counted).toBeLessThan(flights.length)
    await expect.poll(() => resultsOf('daily-flights')).toEqual(expected)
  },
)
