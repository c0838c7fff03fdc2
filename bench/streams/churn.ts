// Whether streams leave anything behind: one client creates, writes and reads very many, and each expires soon after.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type Client, connect } from '../../client/index.ts'
import { commitState, type Server, startBroker } from '../brokers.ts'
import { diskBytesOf } from '../disk-space.ts'
import { anonymousBytesOf } from '../process-usage.ts'
import { blocks, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'

interface Params {
  readonly streams: number
  readonly steps: number
}

/** Taken once all streams so far have expired. */
interface Sample {
  readonly streams: number
  readonly perSecond: number
  readonly brokerHeapBytes: number
  readonly brokerAnonymousBytes: number
  readonly storeBytes: number
  readonly logBytes: number
  readonly series: number
  readonly clientHeapBytes: number
}

const concurrency = 256
const ttlMs = 5000
const chunks = ['Hello', ', ', 'world']

export const streamChurn = scenario<Params, readonly Sample[]>({
  name: 'streams-churn',
  group: 'streams',
  title: 'Streams that come and go',
  params: {
    tiny: { streams: 200, steps: 1 },
    short: { streams: 200_000, steps: 4 },
    full: { streams: 1_000_000, steps: 5 },
  },
  seconds: p => 5 + 7 * p.steps + p.streams / 1500,
  run: async ({ streams, steps }, context) => {
    const data = context.directory('broker')
    const server = await startBroker(context, { gauges: 'live-heap', data })
    const client = await connect(server.url)
    context.defer(() => client.close())
    const samples: Sample[] = []
    for (let step = 0; step < steps; step++) {
      const [from, to] = [(streams / steps) * step, (streams / steps) * (step + 1)]
      const startedAt = performance.now()
      await useStreams(client, from, to)
      const perSecond = (to - from) / ((performance.now() - startedAt) / 1000)
      samples.push({ streams: to, perSecond, ...(await sample(server, client, data, to)) })
      context.tick(`${count(to)} streams`)
    }
    return samples
  },
  section,
})

async function useStreams(client: Client, from: number, to: number): Promise<void> {
  let next = from
  const work = async (): Promise<void> => {
    while (next < to) {
      const stream = client.stream(`replies/${next++}`)
      await stream.create({ ttlMs })
      const read = async (): Promise<void> => {
        let text = ''
        for await (const { value } of stream.read()) text += value
        if (text !== chunks.join('')) throw new Error(`${stream.name} has the text ${text}`)
      }
      await Promise.all([read(), stream.pipeFrom(chunks)])
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work))
}

async function sample(
  server: Server,
  client: Client,
  data: string,
  streams: number,
): Promise<Omit<Sample, 'streams' | 'perSecond'>> {
  const scrape = async (): Promise<readonly string[]> =>
    (await (await fetch(new URL('/metrics', server.url.replace(/^ws/, 'http')))).text()).split('\n')
  while (!(await scrape()).includes(`logloom_streams_expired_total ${streams}`)) await sleep(250)
  await commitState(client.admin())
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  const clientHeapBytes = process.memoryUsage().heapUsed
  return {
    brokerHeapBytes: (await server.gauges()).heapBytes,
    brokerAnonymousBytes: anonymousBytesOf(server.process.pid),
    storeBytes: diskBytesOf(join(data, 'state/store')),
    logBytes: diskBytesOf(join(data, 'loglets')),
    series: (await scrape()).filter(line => /^\w/.test(line)).length,
    clientHeapBytes,
  }
}

function section(samples: readonly Sample[]): Section {
  const mb = (bytes: number): string => number(bytes / 1e6)
  const rows = samples.map(each => [
    count(each.streams),
    number(each.perSecond),
    mb(each.brokerHeapBytes),
    mb(each.brokerAnonymousBytes),
    mb(each.storeBytes),
    mb(each.logBytes),
    count(each.series),
    mb(each.clientHeapBytes),
  ])
  const header = ['streams', 'per second', 'heap', 'RssAnon', 'state store', 'log', 'series']
  return {
    body: blocks(
      `One client creates each stream with a TTL of ${ttlMs / 1000} s, pipes ${chunks.length} chunks into it and reads
      them, ${concurrency} streams at a time. Each row is taken once all streams so far have expired. Sizes are in MB,
      and heaps after a full GC. The state store's file never shrinks, and the log is reclaimed in large steps.`,
      table([...header, 'client heap'], rows),
    ),
  }
}
