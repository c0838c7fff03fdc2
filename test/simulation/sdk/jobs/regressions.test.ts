// Sequences of events that the model draws rarely.

import { expect, it } from 'vitest'
import { type Job, topic } from '../../../../client/index.ts'
import { simulate } from '../simulation.ts'

it('a stall after the delivery costs no attempt', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    // A worker decodes a job just before its attempt.
    const deserialize = (): string => (process.stall(8000), 'payment')
    const jobs = (await process.connect()).jobs(
      topic<string>('charges', { serialize: String, deserialize }),
    )
    await jobs.add('payment', { id: 'a' })
    let calls = 0
    void jobs.work(() => ++calls, { attempts: 1, maxProcessingMs: 5000 })
    expect(await jobs.result('a')).toBe(1)
  }))

it.each([{}, { id: 'a' }])(
  'a delayed ack does not complete the job of a newer topic: %j',
  options =>
    simulate(1, {}, async simulation => {
      const process = simulation.spawn()
      const client = await process.connect()
      const jobs = client.jobs<string>('exports')
      const seen: string[] = []
      const handler = async ({ value }: { readonly value: string }): Promise<void> => {
        const calls = seen.push(value)
        await process.sleep(5000)
        if (calls === 2) throw new Error('again')
      }
      void jobs.work(handler, { concurrency: 2, recordLockDurationMs: 600_000, onError() {} })
      await jobs.add('old', options)
      await process.sleep(1000)
      await client.admin().deleteTopic('exports')
      await jobs.add('new', options)
      await simulation.until('the new job is retried', 15_000, () => seen.length === 3)
      expect(seen).toEqual(['old', 'new', 'new'])
    }),
)

it.each([1, 3_600_000])('extend(%i) changes neither the lock nor a later deadline', ms =>
  simulate(1, {}, async simulation => {
    const processes = [simulation.spawn(), simulation.spawn()]
    const running: (typeof processes)[number][] = []
    for (const process of processes) {
      const jobs = (await process.connect()).jobs('videos')
      await jobs.add('video', { id: 'a' })
      const handler = async ({ extend }: Job<unknown>): Promise<void> => {
        await extend(ms)
        running.push(process)
        await process.sleep(200_000)
      }
      void jobs.work(handler, { recordLockDurationMs: 5000 })
    }
    await simulation.sleep(20_000)
    expect(running).toHaveLength(1)
    running[0]?.kill()
    await simulation.until('the job is retried', 10_000, () => running.length === 2)
  }),
)

it('a worker outlasts an outage beyond the delivery timeout', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const jobs = (await process.connect()).jobs<number>('emails')
    void jobs.work(({ value }) => process.sleep(2000).then(() => value), { concurrency: 2 })
    await Promise.all([jobs.add(0), jobs.add(1, { id: 'before' }), process.sleep(1000)])
    await simulation.outage(300_000)
    await jobs.add(2, { id: 'after' })
    expect([await jobs.result('before'), await jobs.result('after')]).toEqual([1, 2])
  }))

it('a handler that blocks the event loop beyond its lock causes a warning', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const jobs = (await process.connect()).jobs('reports')
    await jobs.add({})
    let calls = 0
    void jobs.work(() => ++calls === 1 && process.block(40_000))
    await simulation.until('the job runs again', 50_000, () => calls === 2)
    expect(process.warnings.join()).toMatch(/lost its lock .* recordLockDurationMs/)
  }))

it('the signal of a disconnected worker aborts before another worker gets its job', () =>
  simulate(1, {}, async simulation => {
    const [first, second] = [simulation.spawn(), simulation.spawn()]
    const jobs = (await first.connect()).jobs('reports')
    await jobs.add({}, { id: 'a' })
    const events: string[] = []
    void jobs.work(async ({ signal }) => {
      first.stall(180_000)
      await new Promise(resolve => signal.addEventListener('abort', resolve))
      events.push('aborted')
    })
    await simulation.sleep(1000)
    const others = (await second.connect()).jobs('reports')
    void others.work(() => events.push('retried'))
    await others.result('a')
    expect(events).toEqual(['aborted', 'retried'])
  }))

it('a job fails without ending its worker after the size limit of its queue was raised', () =>
  simulate(1, {}, async simulation => {
    const client = await simulation.spawn().connect()
    const jobs = client.jobs<string>('imports')
    void jobs.work(() => Promise.reject(new Error('bad file')), { attempts: 1, onError() {} })
    await jobs.add('small')
    await simulation.sleep(1000)
    await client.admin().alterTopic('imports', { 'max.message.bytes': '4000000' })
    // A dead letter would fit if it could be compressed.
    const bytes = Buffer.from(Array.from({ length: 1_500_000 }, () => simulation.rng.int(256)))
    await (await simulation.spawn().connect()).jobs('imports').add(bytes.toString('base64'))
    await simulation.sleep(5000)
    expect(await jobs.counts()).toMatchObject({ waiting: 0, running: 0, failed: 2 })
  }))
