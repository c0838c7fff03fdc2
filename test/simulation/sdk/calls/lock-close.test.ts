import { expect, it } from 'vitest'
import type { Client, Lock } from '../../../../client/index.ts'
import type { ClientProcess } from '../client-process.ts'
import { simulate } from '../simulation.ts'

type Work = (client: Client, process: ClientProcess, lock: Lock) => Promise<unknown>

async function exhaust(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

it.each<[string, number, Work]>([
  [
    'writes after twice its TTL',
    20,
    async (client, process, lock) => {
      await process.sleep(20_000)
      await client.transaction(tx => (tx.require(lock), tx.send('out', { value: '' })))
    },
  ],
  ['tails a topic', 1, client => exhaust(client.read('t'))],
  ['watches a table', 1, client => exhaust(client.table('t').watch())],
  ['runs a consumer', 1, client => client.consumer({ groupId: 'g', topics: 't' }).run(() => {})],
  ['awaits the close', 1, client => client.close()],
])('a close releases a lock after a function that %s', (name, seconds, work) =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const [rival, client] = [await simulation.spawn().connect(), await process.connect()]
    await client.admin().createTable('t')
    const startedAt = simulation.now
    const elapsed = (): number => Math.round((simulation.now - startedAt) / 1000)
    const times: number[] = []
    const held = client
      .table('t')
      .lock('k', lock => work(client, process, lock).then(() => times.push(elapsed())))
    await Promise.all([
      // Consumers close first, so that function returns before its signal aborts.
      name === 'runs a consumer'
        ? held
        : expect(held).rejects.toMatchObject({ code: 'LEASE_EXPIRED' }),
      simulation.sleep(500).then(() => rival.table('t').lock('k', () => times.push(elapsed()))),
      process
        .sleep(1000)
        .then(() => client.close())
        .then(() => times.push(elapsed())),
    ])
    expect(times).toEqual([seconds, seconds, seconds])
    expect(simulation.processes.flatMap(({ warnings }) => warnings)).toEqual([])
  }),
)

it('a lock whose function outlasts the close is not released, and the client warns', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const [rival, client] = [await simulation.spawn().connect(), await process.connect()]
    await client.admin().createTable('t')
    void client.table('t').lock('k', () => new Promise(() => {}))
    await process.sleep(100)
    await client.close()
    await simulation.sleep(5000)
    expect(await rival.table('t').tryLock('k', () => {})).toEqual({ acquired: false })
    await rival.table('t').lock('k', () => {}, { timeoutMs: 6000 })
    expect(process.warnings).toEqual([expect.stringContaining('has outlasted client.close()')])
  }))

it('a failed release does not release another lock of the same lease', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const [rival, client] = [
      await simulation.spawn().connect(),
      await process.connect({ deliveryTimeoutMs: 1000 }),
    ]
    await client.admin().createTable('t')
    const lease = await client.lease({ ttlMs: 30_000 })
    const endsAt = simulation.now + 60_000
    const held = client.table('t').lock('long', () => process.sleep(60_000), { lease })
    await process.sleep(100)
    await client.table('t').lock('short', () => process.stall(1500), { lease })
    await Promise.all([
      expect(held).rejects.toMatchObject({ code: 'LEASE_EXPIRED' }),
      rival.table('t').lock('long', () => expect(simulation.now).toBeGreaterThan(endsAt)),
    ])
  }))

it.each(['its own', 'a given'])(
  'tryLock with %s lease fails after requestTimeoutMs of an outage',
  kind =>
    simulate(1, {}, async simulation => {
      const client = await simulation.spawn().connect({ requestTimeoutMs: 2000 })
      await client.admin().createTable('t')
      const options = kind === 'a given' ? { lease: await client.lease({ ttlMs: 600_000 }) } : {}
      const outage = simulation.outage(20_000)
      const startedAt = simulation.now
      let runs = 0
      const tryLock = () => client.table('t').tryLock('k', () => ++runs, options)
      await expect(tryLock()).rejects.toMatchObject({ code: 'TIMEOUT' })
      expect(simulation.now - startedAt).toBeLessThan(2100)
      await outage
      await simulation.sleep(20_000)
      expect(await tryLock()).toEqual({ acquired: true, result: 1 })
    }),
)
