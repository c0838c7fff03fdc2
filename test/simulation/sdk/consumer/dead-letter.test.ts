// A dead letter has the bytes that were delivered, whatever has happened to the record since.

import { expect, it } from 'vitest'
import { type Client, topic } from '../../../../client/index.ts'
import { type Simulation, simulate } from '../simulation.ts'

const group = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest', as: 'bytes' } as const

async function readLetters(client: Client): Promise<unknown[]> {
  const letters = []
  for await (const { value } of client.read('dlq', { from: 'beginning', until: 'end', as: 'text' }))
    letters.push(value)
  return letters
}

/** Starts a consumer whose handler fails for the first record, after 3 s. */
async function start(simulation: Simulation) {
  const process = simulation.spawn()
  const [client, other] = [await process.connect(), await simulation.spawn().connect()]
  await other.producer().send('t', { value: 'old' })
  const state = { calls: 0, error: undefined as unknown }
  const handler = async ({ value }: { readonly value: Uint8Array | null }): Promise<void> => {
    if (++state.calls > 1) return
    // Like a handler that decrypts in place.
    value?.fill(0)
    await process.sleep(3000)
    throw new Error('failed')
  }
  client
    .consumer(group)
    .run(handler, { deadLetter: 'dlq' })
    .catch((error: unknown) => {
      state.error = error
    })
  await simulation.until('the handler starts', 1000, () => state.calls === 1)
  return { process, other, state }
}

it('dead-letters a record that was trimmed while its handler ran', () =>
  simulate(1, {}, async simulation => {
    const { other, state } = await start(simulation)
    await other.admin().deleteRecords('t', 0, 1)
    await other.producer().send('t', { value: 'new' })
    await simulation.sleep(10_000)
    expect(state).toEqual({ calls: 2, error: undefined })
    expect(await readLetters(other)).toEqual(['old'])
  }))

it.each([true, false])('dead-letters the record of a deleted topic; recreated: %s', isRecreated =>
  simulate(1, {}, async simulation => {
    const { process, other, state } = await start(simulation)
    // The consumer learns of the deletion only after its handler has failed.
    process.stall(4000)
    await other.admin().deleteTopic('t')
    if (isRecreated) await other.producer().send('t', { value: 'new' })
    await simulation.sleep(20_000)
    expect(state).toEqual({ calls: isRecreated ? 2 : 1, error: undefined })
    expect(await readLetters(other)).toEqual(['old'])
  }),
)

it('dead-letters the stored bytes of a record that its codec has changed and rejected', () =>
  simulate(1, {}, async simulation => {
    const client = await simulation.spawn().connect()
    await client.producer().send('t', { value: 'old' })
    const deserialize = (bytes: Uint8Array): string => JSON.parse(bytes.fill(0).join())
    const topics = topic<string>('t', { serialize: String, deserialize })
    void client
      .consumer({ groupId: 'g', topics, autoOffsetReset: 'earliest' })
      .run(() => {}, { deadLetter: 'dlq' })
    await simulation.sleep(1000)
    expect(await readLetters(client)).toEqual(['old'])
  }))

it('downloads a batch once, however many of its records fail', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const other = await simulation.spawn().connect()
    const values = Array.from({ length: 200 }, (_, i) => String(i).padEnd(200))
    await other.producer().sendBatch(values.map(value => ({ topic: 't', value })))
    const consumer = (await process.connect()).consumer(group)
    void consumer.run(() => Promise.reject(new Error('failed')), { deadLetter: 'dlq' })
    await simulation.sleep(10_000)
    expect(await readLetters(other)).toEqual(values)
    expect(process.network.bytesToClient / values.length).toBeLessThan(1000)
  }))
