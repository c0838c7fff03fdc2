// The applications report a record that the log cannot read, and still have it after the repair.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { corrupt, type StoredBroker, storedBroker } from '../../support/broker/data-copies.ts'
import { until } from '../../support/until.ts'
import { failAll, pending } from './dead-letters/helpers.ts'

/** A broker that can be restarted with a flipped bit. */
async function damageable() {
  let broker: StoredBroker = await storedBroker({ loglet: 'file' })
  let client = await connect(broker.url)
  onTestFinished(() => client.close())
  const restartFlipping = async (text: string): Promise<Client> => {
    await client.close()
    await broker.close()
    corrupt(broker.data, text)
    broker = await storedBroker({ data: broker.data, loglet: 'file' })
    client = await connect(broker.url)
    return client
  }
  return { client, restartFlipping }
}

describe('an unreadable dead letter', () => {
  it.each([{}, { group: 'g' }, { key: 'k' }, { offsets: [0, 1, 2, 3] }])(
    'is listed, skipped and left pending by a replay of %j',
    async selection => {
      const { client, restartFlipping } = await damageable()
      await client.producer().send('orders', { key: 'other', value: 'first' })
      await failAll(client, 'group', 'g', 1)
      for (const offset of [1, 2, 3]) {
        const fields = { topic: 'orders', partition: 0, offset, group: 'g' }
        const headers = Object.entries(fields).map(
          ([name, value]) => [`__dlq.errors.${name}`, String(value)] as const,
        )
        await client.producer().send('dlq', { key: 'k', value: `letter-${offset}`, headers })
      }

      const damaged = await restartFlipping('letter-2')
      expect((await pending(damaged, selection)).find(({ offset }) => offset === 2)).toMatchObject({
        origin: null,
        error: expect.stringContaining('LOG_LOST'),
      })
      expect(await damaged.admin().replayDeadLetters('dlq', selection)).toEqual({
        replayed: 'key' in selection ? 2 : 3,
        skipped: 1,
        warnings: expect.arrayContaining([expect.stringContaining('dlq[0] 2 is unreadable')]),
      })

      const repaired = await restartFlipping('metter-2')
      expect((await pending(repaired, { key: 'k' })).map(({ offset }) => offset)).toEqual([2])
    },
  )
})

describe('an unreadable job', () => {
  const ids = ['a', 'b', 'c']
  const listed = (client: Client, state: 'waiting' | 'failed') =>
    Array.fromAsync(client.jobs('mail').list(state), ({ id, error }) => id ?? error?.message)
  const withLostB = ['a', expect.stringContaining('LOG_LOST'), 'c']

  async function withFailedJobs() {
    const { client, restartFlipping } = await damageable()
    const jobs = client.jobs<string>('mail')
    const fail = ({ value }: { value: string }): never => {
      throw new Error(`failure-${value}`)
    }
    const working = jobs.work(fail, { attempts: 1, onError: () => {} })
    for (const [index, id] of ids.entries()) {
      await jobs.add(id, { id })
      await until(async () => (await jobs.counts()).failed > index)
    }
    await jobs.close()
    await working
    return { client: await restartFlipping('Error: failure-b'), restartFlipping }
  }

  it('is listed among the waiting jobs', async () => {
    const { client, restartFlipping } = await damageable()
    for (const id of ids) await client.jobs('mail').add(`value-${id}`, { id })
    expect(await listed(await restartFlipping('value-b'), 'waiting')).toEqual(withLostB)
  })

  it('fails a retry once the other failed jobs have been retried, and can be retried after the repair', async () => {
    const { client, restartFlipping } = await withFailedJobs()
    expect(await listed(client, 'failed')).toEqual(withLostB)
    await expect(client.jobs('mail').retry({ id: 'b' })).rejects.toMatchObject({ code: 'LOG_LOST' })
    await expect(client.jobs('mail').retry('all')).rejects.toMatchObject({ code: 'LOG_LOST' })
    expect(await client.jobs('mail').counts()).toMatchObject({ waiting: 2, failed: 1 })
    expect(await (await restartFlipping('Drror: failure-b')).jobs('mail').retry('all')).toBe(1)
  })

  it('can be discarded', async () => {
    const { client } = await withFailedJobs()
    expect(await client.jobs('mail').discard({ id: 'b' })).toBe(1)
    expect(await listed(client, 'failed')).toEqual(['a', 'c'])
  })
})

describe('an unreadable marker of an idempotency key', () => {
  it('fails the retry of its write, and no other write', async () => {
    const { client, restartFlipping } = await damageable()
    const send = (to: Client, value: string) =>
      to.producer().send('orders', { value }, { idempotencyKey: value })
    await send(client, 'paid')
    const [marker] = await Array.fromAsync(client.read('__idempotency', { until: 'end' }))

    const damaged = await restartFlipping(String(marker?.key))
    await expect(send(damaged, 'paid')).rejects.toMatchObject({ code: 'LOG_LOST' })
    const others = Array.from({ length: 100 }, (_, i) => `order ${i}`)
    for (const value of others) await send(damaged, value)
    const values = Array.fromAsync(damaged.read('orders', { until: 'end' }), ({ value }) => value)
    expect(await values).toEqual(['paid', ...others])
  })
})
