// Jobs have filled the log, and retention waits for those that fail.

import { expect, it } from 'vitest'
import { type Simulation, simulate } from '../simulation.ts'

const settings = { memoryLogletBytesMax: 8 << 20, logRetentionMs: 1000 }

async function fillLog(simulation: Simulation, jobBytes: number) {
  const client = await simulation.spawn().connect({ deliveryTimeoutMs: 500 })
  const jobs = client.jobs<{ readonly index: number; readonly padding: string }>('imports')
  const padding = 'x'.repeat(jobBytes)
  let added = 0
  const fill = async (): Promise<never> => {
    for (; ; added++) await jobs.add({ index: added, padding }, { id: `job${added}` })
  }
  await expect(fill()).rejects.toThrow('STORAGE_FULL')
  return { client, jobs, added, padding }
}

it.each([
  { name: 'every second job fails', jobBytes: 50_000, failsEvery: 2, oldestMs: 0 },
  { name: 'the oldest job fails last', jobBytes: 50_000, failsEvery: 3, oldestMs: 5000 },
  { name: 'large jobs fail', jobBytes: 250_000, failsEvery: 3, oldestMs: 0 },
])('drains a full log if $name', ({ jobBytes, failsEvery, oldestMs }) =>
  simulate(1, settings, async simulation => {
    const { jobs, added, padding } = await fillLog(simulation, jobBytes)
    const worker = simulation.spawn()
    void (await worker.connect()).jobs<{ readonly index: number }>('imports').work(
      async ({ value: { index } }) => {
        if (index === 0) await worker.sleep(oldestMs)
        if (index % failsEvery === 0) throw new Error('bad file')
      },
      { concurrency: 8, attempts: 1 },
    )
    await simulation.sleep(60_000)
    const failed = Math.ceil(added / failsEvery)
    expect(await jobs.counts()).toMatchObject({ waiting: 0, running: 0, failed })
    expect(await jobs.add({ index: 1, padding })).toBe(true)
  }),
)

it('accepts a cancel and a completion, but no other record with an acknowledgment', () =>
  simulate(1, { ...settings, logRetentionMs: -1 }, async simulation => {
    const { client, jobs } = await fillLog(simulation, 50_000)
    expect(await jobs.cancel('job1')).toBe(true)
    void jobs.work(async job => {
      if (job.id !== 'job0') return undefined
      const forwarded = client.transaction(tx => {
        tx.send('copies', { value: job.value.padding })
        tx.ack(job)
      })
      return forwarded.catch(String)
    })
    expect(await jobs.result('job0')).toContain('STORAGE_FULL')
  }))
