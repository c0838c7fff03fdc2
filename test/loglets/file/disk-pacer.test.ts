// How the background jobs of a disk share its time, in simulated time.

import { expect, it } from 'vitest'
import { DiskPacer, pauseMsMax } from '../../../loglets/file/disk-pacer.ts'
import { Process, World } from '../../simulation/world.ts'

const runMs = 60_000
const mib = 1 << 20

interface Job {
  readonly stepMs: number
  /** With it, the job is throttled, and each step has 1 MiB. */
  readonly bytesPerSecond?: number
}

/** Runs greedy jobs on one disk. @returns each job's steps, share of the time and longest wait */
async function share(isBusy: boolean, ...jobs: readonly Job[]) {
  const world = new World(1)
  let results: readonly { steps: number; share: number; waitMsMax: number }[] = []
  await world.run(async () => {
    const clock = new Process(world)
    const pacer = new DiskPacer(clock)
    const { signal } = new AbortController()
    const endAt = clock.now() + runMs
    results = await Promise.all(
      jobs.map(async ({ stepMs, bytesPerSecond }) => {
        const throttle = pacer.throttle(bytesPerSecond ?? 0, () => isBusy)
        let [steps, waitMsMax, idleSince] = [0, 0, clock.now()]
        const step = async (): Promise<void> => {
          waitMsMax = Math.max(waitMsMax, clock.now() - idleSince)
          if (clock.now() < endAt) steps++
          await clock.sleep(stepMs)
          idleSince = clock.now()
        }
        while (clock.now() < endAt)
          if (bytesPerSecond === undefined) await pacer.run(step, () => isBusy, signal)
          else await throttle.acquire(mib, signal).then(step)
        return { steps, share: (steps * stepMs) / runMs, waitMsMax }
      }),
    )
  }, 100 * runMs)
  return results
}

const [repair, sort] = [{ stepMs: 10 }, { stepMs: 20 }]
const cleaner = { stepMs: 30, bytesPerSecond: 64 * mib }

it.each([[[repair]], [[cleaner]], [[repair, sort]], [[repair, sort, cleaner]]])(
  'gives the jobs %j a third of the time together while clients write',
  async jobs => {
    const results = await share(true, ...jobs)
    expect(results.reduce((sum, each) => sum + each.share, 0)).toBeCloseTo(1 / 3, 1)
  },
)

it('does not pause while no client writes', async () => {
  for (const each of await share(false, repair, sort, cleaner)) expect(each.share).toBeCloseTo(1, 1)
})

it.each([
  ['greedy jobs', [sort, sort, cleaner]],
  ['long steps', [{ ...cleaner, stepMs: 400 }]],
  ['steps that time out', [{ stepMs: 10_000 }]],
  ['a cleaner with a low rate', [{ ...cleaner, bytesPerSecond: 1024 }]],
])('does not starve repair beside %s', async (_, others) => {
  const [repaired, ...rest] = await share(true, repair, ...others)
  expect(repaired?.waitMsMax).toBeLessThanOrEqual(pauseMsMax + 1)
  expect(repaired?.steps).toBeGreaterThanOrEqual(Math.max(...rest.map(({ steps }) => steps)) - 1)
})

it.each([false, true])("keeps the cleaner's byte rate beside repair (busy: %s)", async isBusy => {
  const [cleaned] = await share(isBusy, { stepMs: 1, bytesPerSecond: 2 * mib }, repair)
  expect((cleaned?.steps ?? 0) / (runMs / 1000)).toBeCloseTo(2, 0)
})
