// `job.progress` during an outage neither fails the job nor crashes its worker.

import { expect, it } from 'vitest'
import { simulate } from '../simulation.ts'

/** The lock outlasts the outage, so that only `progress` could end the attempt. */
const options = { attempts: 1, recordLockDurationMs: 900_000 }

it.each([true, false])('a job completes through a long outage; progress awaited: %s', isAwaited =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const jobs = (await process.connect()).jobs('videos')
    await jobs.add({}, { id: 'a' })
    let calls = 0
    void jobs.work(async ({ progress }) => {
      for (let percent = 1; percent <= 100; percent++) {
        await process.sleep(1000)
        const written = progress(percent)
        if (isAwaited) await written
      }
      return ++calls
    }, options)
    await simulation.sleep(5500)
    await simulation.outage(310_000)
    expect(await jobs.result('a')).toBe(1)
    expect(await jobs.get('a')).toMatchObject({ state: 'completed', progress: 100 })
    expect(process.warnings.join()).toContain('cannot store the progress of job "a" yet')
  }),
)

it('a stall during progress leaves the attempt most of its time', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const jobs = (await process.connect()).jobs('videos')
    await jobs.add({}, { id: 'a' })
    void jobs.work(
      async ({ progress }) => {
        process.stall(8000)
        for (let percent = 1; percent <= 100; percent++) await progress(percent)
        await process.sleep(3000)
        return 'done'
      },
      { ...options, maxProcessingMs: 5000 },
    )
    expect(await jobs.result('a')).toBe('done')
    expect(await jobs.get('a')).toMatchObject({ progress: 100 })
  }))

it('progress that is not awaited does not crash the worker when its topic is deleted', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect()
    const jobs = client.jobs('videos')
    await jobs.add({}, { id: 'a' })
    void jobs.work(
      async ({ id, progress }) => {
        if (id === 'a') await client.admin().deleteTopic('videos')
        void progress(50)
        return id
      },
      { onError() {} },
    )
    await simulation.sleep(5000)
    await jobs.add({}, { id: 'b' })
    expect(await jobs.result('b')).toBe('b')
  }))
