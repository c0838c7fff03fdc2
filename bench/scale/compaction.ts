// How the compaction of a topic with many keys affects other clients, and how long it takes.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type Producer } from '../../client/index.ts'
import { encodeBatch } from '../../wire/index.ts'
import { startBroker } from '../brokers.ts'
import { latencyDuring, probeLoad } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import { scrapeMetrics } from '../metrics.ts'
import { blocks, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'

interface Params {
  readonly keys: readonly number[]
}

interface Row {
  readonly keys: number
  /** Records removed by compaction: one per key. */
  readonly removed: number
  readonly seconds: number
  /** Latency of concurrent sends to another topic, in ms. */
  readonly p50: number
  readonly p99: number
  readonly most: number
}

interface Result {
  readonly rows: readonly Row[]
}

const recordsPerBatch = 1000
const inFlight = 20
const config = { 'cleanup.policy': 'compact' }

export const compaction = scenario<Params, Result>({
  name: 'scale-compaction',
  group: 'scale',
  title: 'Compaction',
  params: {
    tiny: { keys: [5000] },
    short: { keys: [100_000, 1_000_000] },
    full: { keys: [100_000, 1_000_000, 3_000_000, 10_000_000] },
  },
  seconds: p => p.keys.reduce((sum, keys) => sum + 1 + keys / 70_000, 0),
  run: async (p, context) => {
    const rows: Row[] = []
    for (const keys of p.keys) {
      const args = ['--log-cleaner-tail-bytes', '0', '--log-cleaner-backoff-ms', '86400000']
      const server = await startBroker(context, { loglet: 'file', args })
      const client = await connect(server.url)
      const admin = client.admin()
      await admin.createTopic({ topic: 'keys', partitions: 1, config })
      await fill(client.producer(), keys)
      const removedNow = async (): Promise<number> =>
        (await scrapeMetrics(server.url))('logloom_compaction_removed_records_total')
      // The first scrape loads the metrics code.
      await removedNow()
      const other = await startGenerator([{ driver: 'sdk', url: server.url }])
      const probe = probeLoad('others', 100, { kind: 'closed', callers: 1, pauseMs: 3 })
      // Creates the topic.
      await other.call('produce', probe, { records: 1 })
      let [removed, seconds] = [0, 0]
      const { p50, p99, max } = await latencyDuring(other, probe, async () => {
        const startedAt = performance.now()
        // A configuration change triggers a compaction check.
        await admin.alterTopic('keys', { 'min.cleanable.dirty.ratio': '0' })
        // The last batch is not compacted.
        while (removed < keys - recordsPerBatch) {
          await sleep(100)
          removed = await removedNow()
        }
        seconds = (performance.now() - startedAt) / 1000
      })
      rows.push({ keys, removed, seconds, p50, p99, most: max })
      await other.stop()
      await client.close()
      await server.stop()
    }
    return { rows }
  },
  section,
})

function section({ rows }: Result): Section {
  return {
    body: blocks(
      'One partition with two records per key is compacted while a client produces to another topic. Single runs.',
      table(
        ['keys', 'seconds', 'produce p50 ms', 'p99 ms', 'max ms'],
        rows.map(r => [count(r.keys), ...[r.seconds, r.p50, r.p99, r.most].map(number)]),
      ),
    ),
  }
}

/** Writes each key twice. */
async function fill(producer: Producer, keys: number): Promise<void> {
  const pending = new Set<Promise<unknown>>()
  for (let at = 0; at < 2 * keys; at += recordsPerBatch) {
    const records = Array.from({ length: recordsPerBatch }, (_, i) => ({
      key: `k${(at + i) % keys}`,
      value: 'v',
    }))
    const sent = producer.sendEncoded('keys', 0, encodeBatch(records, { now: Date.now() }))
    const done = sent.finally(() => pending.delete(done))
    pending.add(done)
    if (pending.size >= inFlight) await Promise.race(pending)
  }
  await Promise.all(pending)
}
