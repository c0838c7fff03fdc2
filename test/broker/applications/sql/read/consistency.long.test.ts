// A sum over a topic and a table stays constant under transfers, compaction and log switches.

import { expect, it, onTestFinished } from 'vitest'
import { EngineProcess } from '../../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../../broker/applications/sql/session/session.ts'
import type { RunningBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import { openSql, resultsOf } from '../../../../support/broker/applications/sql/harness.ts'
import { ThreeNodes } from '../../../../support/broker/cluster/three-nodes.ts'
import { storedBroker } from '../../../../support/broker/data-copies.ts'
import { metric } from '../../../../support/metrics-page.ts'
import { requesterOf } from './views.ts'

const cleaning = { logCleanerBackoffMs: 50, retentionCheckIntervalMs: 50, logCleanerTailBytes: 0 }
const lag = 'min.compaction.lag.ms'
/** More than one page of rows. */
const accounts = 1100
const query = `select (select sum(n) from accounts) + (select sum(n) from payouts), (select count(*) from payouts)`

async function checkSums(brokers: readonly RunningBroker[], spec: string): Promise<void> {
  const client = await connect(brokers[0]?.url ?? '')
  const sql = await openSql(brokers.at(-1)?.url ?? '', { isConfined: false, threads: 1 })
  onTestFinished(async () => void (await Promise.all([sql.close(), client.close()])))
  let lagMs = 1500
  const config = { 'min.cleanable.dirty.ratio': '0.01', [lag]: String(lagMs) }
  await sql.request('createTable', { table: 'accounts', config })
  await sql.request('createTopic', { topic: 'payouts', partitions: 3 })
  const table = client.table<{ n: number }>('accounts', { as: 'json' })
  await Promise.all(Array.from({ length: accounts }, (_, i) => table.put(`k${i}`, { n: 100 })))
  await client.producer().send('payouts', { value: '{"n":0}' })

  const done = new AbortController()
  const transfer = async (first: number): Promise<void> => {
    for (let i = first; !done.signal.aborted; i += 7)
      await client.transaction(async tx => {
        const [from, to] = [`k${i % accounts}`, `k${(i + 555) % (accounts + 50)}`]
        const [a = 0, b = 0] = [
          (await tx.get(table, from))?.value.n,
          (await tx.get(table, to))?.value.n,
        ]
        const amount = i % 5 === 0 ? a : 3
        if (amount === a) tx.delete(table, from)
        else tx.put(table, from, { n: a - amount })
        tx.put(table, to, { n: b + amount - 1 })
        tx.send('payouts', { key: from, value: '{"n":1}' })
      })
  }
  const transfers = Promise.all([0, 300].map(transfer))
  const compactions = async (): Promise<number> => {
    const counts = brokers.map(each => metric(each, 'logloom_compaction_runs_total'))
    return (await Promise.all(counts)).reduce((sum, count) => sum + (count || 0))
  }
  const states = new Set<unknown>()
  const switches: Promise<unknown>[] = []
  try {
    while (states.size < 5 || (await compactions()) < 5) {
      if (states.size > 0 && switches.length < 3) {
        await switches.at(-1)
        switches.push(client.admin().switchLog(spec))
      }
      // On an overloaded machine, all attempts of a statement may be slower than the lag.
      const result = await sql.run(query).catch((error: unknown) => {
        if (!(error instanceof LogloomError) || error.code !== 'CONFLICT') throw error
      })
      if (result === undefined) {
        await sql.request('alterTopic', {
          topic: 'accounts',
          config: { [lag]: String((lagMs *= 2)) },
        })
        continue
      }
      const [[sum, payouts] = []] = result.rows
      expect(sum).toBe(String(100 * accounts))
      states.add(payouts)
    }
  } finally {
    done.abort()
    await Promise.all([transfers, ...switches])
  }
  expect((await client.admin().describeLog()).segments.at(-1)?.index).toBeGreaterThanOrEqual(3)
  const removed = brokers.map(each => metric(each, 'logloom_compaction_removed_records_total'))
  expect((await Promise.all(removed)).some(count => count > 0)).toBe(true)
}

it('holds on one broker', async () => {
  await checkSums([await storedBroker({ loglet: 'file', settings: cleaning })], 'file')
})

it('holds on a cluster, with the writer and the reader on different nodes', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => cleaning)
  await checkSums([...nodes.running.values()], 'native')
})

it('keeps the engine after a conflict, so that the retry does not wait for its start', async () => {
  const broker = await storedBroker({ loglet: 'memory' })
  const request = await requesterOf(broker.url)
  await request('publish', { records: ['1', '2'].map(value => ({ topic: 't', value })) })
  const engine = new EngineProcess({ isConfined: true })
  onTestFinished(() => engine.close())
  const wasRunning: boolean[] = []
  const session = new SqlSession(async (op, fields) => {
    if (op === 'snapshot') wasRunning.push(engine.isRunning)
    if (op === 'fetch') await request('deleteRecords', { topic: 't', partition: 0, before: 1 })
    return request(op, fields)
  }, engine)
  expect(await resultsOf(session, 'select _value from t')).toMatchObject([{ rows: [['2']] }])
  expect(wasRunning).toEqual([false, true])
})
