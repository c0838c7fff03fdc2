import { expect, it } from 'vitest'
import { simulate } from '../simulation.ts'
import { loadNames, runOvertakingModel } from './overtaking.ts'

const send = { value: new Uint8Array(780_000) }

it.each(loadNames)('renewals and acks overtake %s', name => runOvertakingModel(name, 0))

it('a release does not overtake a fetch that has timed out behind a throttle', () =>
  simulate(1, { quotaProducerByteRate: 20_000 }, async simulation => {
    const [client, peer] = [await simulation.spawn().connect(), await simulation.spawn().connect()]
    const attempts: number[] = []
    await peer.jobs('mail').add(0)
    void client.jobs('mail').work(({ attempt }) => void attempts.push(attempt))
    await simulation.sleep(2000)
    await client.producer({ compressionType: 'none' }).send('bulk', send)
    await simulation.sleep(5000)
    await peer.jobs('mail').add(1)
    // The throttle ends 33 s from now.
    await simulation.until('the second job runs', 38_000, () => attempts.length === 2)
    expect(attempts).toEqual([1, 1])
  }))

it('large job results of a throttled client do not delay its renewals', () =>
  simulate(1, { quotaProducerByteRate: 20_000 }, async simulation => {
    const [client, peer] = [await simulation.spawn().connect(), await simulation.spawn().connect()]
    const ids = Array.from({ length: 30 }, (_, i) => String(i))
    for (const id of ids) await peer.jobs('reports').add(0, { id })
    const lease = await client.lease({ ttlMs: 3000 })
    const handler = (): Promise<string> => simulation.sleep(3000).then(() => 'x'.repeat(60_000))
    void client.jobs('reports').work(handler, { concurrency: ids.length })
    await simulation.sleep(1000)
    await client.producer({ compressionType: 'none' }).send('bulk', send)
    await simulation.sleep(20_000)
    expect(lease.signal.aborted).toBe(false)
    for (const id of ids) expect((await peer.jobs('reports').get(id))?.state).toBe('completed')
  }))
