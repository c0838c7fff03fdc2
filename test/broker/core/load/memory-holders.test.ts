// The caches of a real broker are in its memory budget. test/loglets/cache/ has the model of their evictions.

import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../broker/start/start-broker.ts'
import { connect } from '../../../../client/index.ts'
import { withBudget } from '../../../support/broker/memory-use.ts'
import { scrape } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const mib = 1 << 20

async function start(memoryBudgetBytes: number) {
  const options = { loglet: 'memory', port: 0, memoryBudgetBytes, fetchBytesMax: mib / 16 }
  const [broker, budget] = await withBudget(() => startBroker(options))
  const client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  const producer = client.producer()
  const send = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++)
      await producer.send('t', { key: `k${i % 2}`, value: new Uint8Array(mib / 32) })
  }
  const countMatches = async (): Promise<number> => {
    const records = client.read('t', { from: 'earliest', until: 'end', key: 'k0' })
    return (await Array.fromAsync(records)).length
  }
  const holders = async (): Promise<ReadonlyMap<string, number>> => {
    const series = (await scrape(broker)).matchAll(/^logloom_held_bytes\{kind="(\w+)"\} (.+)$/gm)
    return new Map([...series].map(([, kind = '', bytes]) => [kind, Number(bytes)]))
  }
  return { budget, send, countMatches, holders }
}

it("lists holders whose sum is the budget's use", async () => {
  const { budget, send, countMatches, holders } = await start(64 * mib)
  await send(20)
  await countMatches()
  await until(() => budget.heldBytes === 0)
  budget.add('sorting', mib)
  const held = await holders()
  const kinds = [...held].flatMap(([kind, bytes]) => (bytes > 0 ? kind : []))
  expect(kinds).toEqual(
    expect.arrayContaining(['sorting', 'tail_cache', 'decoded_cache', 'hashes_cache']),
  )
  expect([...held.values()].reduce((a, b) => a + b)).toBe(budget.heldBytes + budget.caches.bytes)
})

it('takes memory from full caches at once, serves requests without it, and gives it back', async () => {
  const { budget, send, countMatches } = await start(4 * mib)
  const { caches, hardBytes } = budget
  await send(160)
  expect(await countMatches()).toBe(80)
  expect(caches.bytes).toBeGreaterThan(hardBytes / 2)
  expect(budget.isOverSoftLimit).toBe(false)

  budget.add('sorting', hardBytes)
  expect(caches.bytes).toBeLessThanOrEqual(hardBytes / 8)
  await send(20)
  expect(await countMatches()).toBe(90)

  budget.add('sorting', -hardBytes)
  await until(() => caches.bytesMax > (3 / 4) * hardBytes)
  await send(100)
  expect(caches.bytes).toBeGreaterThan(hardBytes / 2)
})
