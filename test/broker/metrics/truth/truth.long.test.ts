// Runs known loads, and compares each metric with what the clients, the bucket and the operating system have seen.
// A new metric family needs a line in one of the tables.
//
// Areas: broker/gateway, broker/kafka, broker/service, broker/applications

import { afterAll, describe, expect, it } from 'vitest'
import { writeFixtureKey } from '../../../compatibility/upgrade/application-state.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { startBrokers } from './brokers.ts'
import {
  differences,
  parseScrape,
  type Scenario,
  type Scrape,
  strengthOf,
  strengths,
} from './compare.ts'
import { operationTable, runOperations } from './operations.ts'
import {
  restartedNodeTable,
  restartNode,
  silenceBucket,
  silentBucketTable,
  stopNode,
  stoppedNodeTable,
} from './outages.ts'
import { limits, protocolTable, runProtocols } from './protocols.ts'

const covered = {
  ...protocolTable,
  ...operationTable,
  ...stoppedNodeTable,
  ...restartedNodeTable,
  ...silentBucketTable,
}
/** For each family, the index in `strengths` of its strongest expectation. */
const strongest = new Map<string, number>()

afterAll(() => {
  for (const [i, strength] of strengths.entries()) {
    const names = [...strongest.keys()].filter(name => strongest.get(name) === i)
    console.info(`${names.length} families ${strength}${i < 2 ? '' : `: ${names.join(', ')}`}`)
  }
})

describe.each([1, 3])('the metrics of %i nodes', count => {
  it('agree with the clients of each protocol', async () => {
    const directory = temporaryDirectory()
    const args = [
      '--sql',
      '--metrics-per-partition',
      `--proof-key-file=${writeFixtureKey(directory)}`,
      ...Object.entries(limits).flatMap(([name, bytes]) => [`--${name}`, String(bytes)]),
    ]
    await expectTruth(await runProtocols(await startBrokers(directory, count, { args })))
  })

  it('agree with denied clients, maintenance and a failing bucket', async () => {
    await expectTruth(await runOperations(temporaryDirectory(), count))
  })
})

it('the metrics of a cluster report a stopped node, and its repair', async () => {
  const brokers = await startBrokers(temporaryDirectory(), 3, { args: [] })
  await expectTruth(await stopNode(brokers))
  await expectTruth(await restartNode(brokers))
})

it('the metrics of a broker report a silent bucket', async () => {
  await expectTruth(await silenceBucket(temporaryDirectory()))
})

/** Waits for a scrape in which all families of the table are right, since some follow the load with a delay. */
async function expectTruth<Truth>(scenario: Scenario<Truth>): Promise<void> {
  const first = await scrape(scenario)
  const delays = first.get('nodejs_eventloop_lag_p99_seconds')?.map(({ value }) => value)
  expect(delays, 'the delay is unknown at the first scrape').not.toContain(0)
  const families = [...first.keys()]
  const isOurs = (name: string): boolean => !/^(process|nodejs)_/.test(name)
  expect(
    families.filter(name => isOurs(name) && !(name in covered)),
    'not covered',
  ).toEqual([])
  const findDifferences = async (): Promise<readonly string[]> => {
    const before = await scenario.observe()
    const scraped = await scrape(scenario)
    const after = await scenario.observe()
    return Object.entries(scenario.table).flatMap(([name, expectation]) => {
      const samples = scraped.get(name)
      if (samples === undefined) return `${name} is not exported`
      const strength = strengths.indexOf(strengthOf(expectation(after)))
      strongest.set(name, Math.min(strength, strongest.get(name) ?? Infinity))
      return differences(samples, expectation(before), expectation(after)).map(it => name + it)
    })
  }
  await expect.poll(findDifferences, { interval: 500, timeout: 120_000 }).toEqual([])
}

async function scrape({ urls, token }: Pick<Scenario<never>, 'urls' | 'token'>): Promise<Scrape> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const read = async (url: string): Promise<string> => {
    const response = await fetch(url, { headers })
    expect(response.status, url).toBe(200)
    return response.text()
  }
  const pageOf = async (url: string): Promise<string> =>
    (await read(`${url}/metrics`)) + (await read(`${url}/metrics?names=kafka_exporter`))
  return parseScrape(await Promise.all(urls.map(pageOf)))
}
