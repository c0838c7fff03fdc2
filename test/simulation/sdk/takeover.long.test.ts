// What a successor does about a disconnected predecessor. The simulated processes share one PID, so none has exited.
//
// Areas: client/consumer

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Client, Consumer, ConsumerOptions } from '../../../client/index.ts'
import type { ClientProcess } from './client-process.ts'
import { type Simulation, simulate } from './simulation.ts'

const warningsOf = ({ processes }: Simulation): string[] =>
  processes.flatMap(({ warnings }) => warnings).filter(text => text.startsWith('LOGLOOM_TAKEOVER'))

async function start(simulation: Simulation): Promise<{ process: ClientProcess; client: Client }> {
  const process = simulation.spawn()
  const client = await process.connect({ clientId: process.host })
  await client.admin().createTable('t', { ifNotExists: true })
  return { process, client }
}

function pretendExited(): void {
  const kill = vi.spyOn(process, 'kill').mockImplementation(() => {
    throw Object.assign(new Error('no such process'), { code: 'ESRCH' })
  })
  onTestFinished(() => kill.mockRestore())
}

describe('a consumer', () => {
  async function join(
    simulation: Simulation,
    options: Partial<ConsumerOptions> = {},
  ): Promise<{ process: ClientProcess; consumer: Consumer }> {
    const { process, client } = await start(simulation)
    const consumer = client.consumer({ groupId: 'g', topics: 't', ...options })
    await consumer.join()
    return { process, consumer }
  }

  it.each(['before', 'after'])(
    'that joins %s a disconnect waits for the session, and warns once',
    when =>
      simulate(1, {}, async simulation => {
        const first = await join(simulation)
        const early = when === 'before' ? await join(simulation) : undefined
        await simulation.sleep(10_000)
        first.process.kill()
        const { consumer } = early ?? (await join(simulation))
        await simulation.sleep(44_000)
        expect(consumer.assignment).toEqual([])
        await simulation.until('the takeover', 5000, () => consumer.assignment.length > 0)
        expect(warningsOf(simulation)).toEqual([
          expect.stringMatching(
            /group g: .*"p0.invalid".* about 4[0-2] s for its 1 partition.*client.close/,
          ),
        ])
      }),
  )

  it.runIf(process.platform === 'linux')(
    'removes a member that has both exited and disconnected',
    () =>
      simulate(1, {}, async simulation => {
        pretendExited()
        const [first, { consumer }] = [await join(simulation), await join(simulation)]
        await simulation.sleep(10_000)
        expect(consumer.assignment).toEqual([])
        first.process.kill()
        await simulation.until('the takeover', 1500, () => consumer.assignment.length > 0)
        await simulation.sleep(10_000)
        expect(warningsOf(simulation)).toEqual([])
      }),
  )

  it('leaves a static member its partitions, and warns only if it has come to replace it', () =>
    simulate(1, {}, async simulation => {
      pretendExited()
      const first = await join(simulation, { groupInstanceId: 'a' })
      await join(simulation, { groupInstanceId: 'b' })
      await simulation.sleep(5000)
      first.process.kill()
      await simulation.sleep(10_000)
      expect(warningsOf(simulation)).toEqual([])
      await join(simulation, { groupInstanceId: 'c' })
      await simulation.sleep(10_000)
      expect(warningsOf(simulation)).toEqual([expect.stringContaining('groupInstanceId a')])
      expect((await join(simulation, { groupInstanceId: 'a' })).consumer.assignment).toHaveLength(1)
    }))

  it('does not warn of a reconnect, an outage or a rebalance', () =>
    simulate(1, {}, async simulation => {
      const [first] = [await join(simulation), await join(simulation)]
      first.process.resetConnections()
      await simulation.sleep(10_000)
      await simulation.outage(20_000)
      await simulation.sleep(10_000)
      await first.consumer.close()
      await simulation.sleep(10_000)
      expect(warningsOf(simulation)).toEqual([])
    }))
})

describe('a worker', () => {
  /** The queue runs one job at a time, and none ends. */
  async function work(simulation: Simulation, attempts: number[]): Promise<ClientProcess> {
    const { process, client } = await start(simulation)
    const jobs = client.jobs('mail')
    await jobs.limit({ concurrency: 1 })
    await jobs.add(1, { id: 'a' })
    void jobs.work(({ attempt }) => new Promise(() => attempts.push(attempt)))
    await simulation.sleep(500)
    return process
  }

  it.each(['before', 'after'])(
    'that starts %s a disconnect waits for the lock, and warns once',
    when =>
      simulate(1, {}, async simulation => {
        const attempts: number[] = []
        const first = await work(simulation, attempts)
        if (when === 'before') await work(simulation, attempts)
        first.kill()
        if (when === 'after') await work(simulation, attempts)
        await simulation.sleep(27_000)
        expect(attempts).toEqual([1])
        await simulation.until('the retry', 5000, () => attempts.length === 2)
        expect(warningsOf(simulation)).toEqual([
          expect.stringMatching(
            /mail.workers: .*"p0.invalid".* about 2[5-7] s for its 1 record.*client.close/,
          ),
        ])
      }),
  )

  it.runIf(process.platform === 'linux')(
    'takes over from one that has exited, which counts as a crash',
    () =>
      simulate(1, {}, async simulation => {
        pretendExited()
        const attempts: number[] = []
        const [first] = [await work(simulation, attempts), await work(simulation, attempts)]
        await simulation.sleep(10_000)
        expect(attempts).toEqual([1])
        first.kill()
        await simulation.until('the retry', 2500, () => attempts.length === 2)
        await simulation.sleep(10_000)
        expect([attempts, warningsOf(simulation)]).toEqual([[1, 2], []])
      }),
  )

  it.runIf(process.platform === 'linux')('warns of one that died before the broker restarted', () =>
    simulate(1, {}, async simulation => {
      const attempts: number[] = []
      const first = await work(simulation, attempts)
      first.kill()
      await simulation.outage(1000)
      await work(simulation, attempts)
      await simulation.sleep(6000)
      expect(warningsOf(simulation)).toEqual([
        expect.stringMatching(/mail.workers: .* its 1 record/),
      ])
    }),
  )

  it('does not warn of a busy one that reconnects', () =>
    simulate(1, {}, async simulation => {
      const attempts: number[] = []
      const { process, client } = await start(simulation)
      await client.producer().send('mail', { value: '' })
      // With its only record, it sends no fetch.
      const options = {
        topics: 'mail',
        group: 'q',
        autoOffsetReset: 'earliest',
        maxRecords: 1,
      } as const
      void client.queue(options).run(() => new Promise(() => attempts.push(1)))
      await simulation.sleep(500)
      void (await start(simulation)).client.queue(options).run(() => void attempts.push(2))
      for (let i = 0; i < 3; i++) {
        process.resetConnections()
        await simulation.sleep(10_500)
      }
      await simulation.outage(5000)
      await simulation.sleep(10_000)
      expect([attempts, warningsOf(simulation)]).toEqual([[1], []])
    }))
})

describe("a lock's waiter", () => {
  async function contend(
    simulation: Simulation,
    ttlMs: number,
  ): Promise<{ holder: ClientProcess; acquired: Promise<number> }> {
    const [first, second] = [await start(simulation), await start(simulation)]
    void first.client.table('t').lock('k', () => new Promise(() => {}), { ttlMs })
    await simulation.sleep(100)
    return {
      holder: first.process,
      acquired: second.client.table('t').lock('k', () => simulation.now),
    }
  }

  it.each([
    ['kill', 60_000, /"k" in t .*"p0.invalid".* has disconnected .* about 5[67] s .*client.close/],
    ['pause', 10_000, /has missed a renewal .* about [34] s/],
  ] as const)('waits for the TTL after a %s, and warns once', (fault, ttlMs, warning) =>
    simulate(1, {}, async simulation => {
      const { holder, acquired } = await contend(simulation, ttlMs)
      holder[fault]()
      expect(await acquired).toBeGreaterThan(ttlMs)
      expect(warningsOf(simulation)).toEqual([expect.stringMatching(warning)])
    }),
  )

  it('does not warn of a live holder, also after a reconnect or an outage', () =>
    simulate(1, {}, async simulation => {
      const { holder } = await contend(simulation, 60_000)
      holder.resetConnections()
      await simulation.sleep(70_000)
      await simulation.outage(20_000)
      await simulation.sleep(70_000)
      expect(warningsOf(simulation)).toEqual([])
    }))
})
