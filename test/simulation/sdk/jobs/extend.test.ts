// `extend` means the same for a job and for a queue's record: the lock holds while the worker is connected.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../../client/index.ts'
import type { ClientProcess } from '../client-process.ts'
import { type Simulation, simulate } from '../simulation.ts'

interface Attempt {
  readonly extend: (ms: number) => Promise<void>
  readonly signal: AbortSignal
}
type Handler = (attempt: Attempt, process: ClientProcess) => Promise<void>

const recordLockDurationMs = 5000
const workers = {
  job: (client, handler) => client.jobs('t').work(handler, { recordLockDurationMs }),
  record: (client, handler) =>
    client
      .queue({ topics: 't', group: 'q', autoOffsetReset: 'earliest', recordLockDurationMs })
      .run(handler),
} satisfies Record<
  string,
  (client: Client, handler: (attempt: Attempt) => unknown) => Promise<void>
>

describe.each(Object.entries(workers))('%s.extend', (_, work) => {
  /** Starts two workers and one record. `handler` runs the first attempt. @returns the process of each attempt */
  async function start(simulation: Simulation, handler: Handler): Promise<ClientProcess[]> {
    const attempts: ClientProcess[] = []
    for (const process of [simulation.spawn(), simulation.spawn()]) {
      const client = await process.connect()
      if (simulation.processes[0] === process) await client.jobs('t').add(0)
      void work(client, attempt => attempts.push(process) === 1 && handler(attempt, process))
    }
    await simulation.until('the first attempt starts', 5000, () => attempts.length === 1)
    await simulation.sleep(500)
    return attempts
  }

  it("covers an event loop that is blocked beyond the broker's pings, also after a shorter call", () =>
    simulate(1, {}, async simulation => {
      let isAborted: boolean | undefined
      const attempts = await start(simulation, async ({ extend, signal }, process) => {
        for (const ms of [150_000, 1]) await extend(ms)
        process.block(100_000)
        await process.sleep(10_000)
        isAborted = signal.aborted
      })
      await simulation.sleep(160_000)
      expect([attempts.length, isAborted]).toEqual([1, false])
    }))

  it('ends after its time', () =>
    simulate(1, {}, async simulation => {
      const attempts = await start(simulation, async ({ extend }, process) => {
        await extend(60_000)
        process.block(400_000)
      })
      await simulation.sleep(59_000)
      expect(attempts).toHaveLength(1)
      await simulation.until('the second attempt', 8000, () => attempts.length === 2)
    }))

  it.each([false, true])(
    'does not delay the retry after a crash, with the broker: %s',
    withBroker =>
      simulate(1, {}, async simulation => {
        const attempts = await start(simulation, async ({ extend }, process) => {
          await extend(600_000)
          await process.sleep(400_000)
        })
        await simulation.sleep(20_000)
        attempts[0]?.kill()
        if (withBroker) await simulation.outage(100)
        await simulation.until('the second attempt', 10_000, () => attempts.length === 2)
      }),
  )

  it('holds again after a reconnect', () =>
    simulate(1, {}, async simulation => {
      const attempts = await start(simulation, async ({ extend }, process) => {
        await extend(600_000)
        await process.sleep(20_000)
        process.block(100_000)
      })
      await simulation.outage(1000)
      await simulation.sleep(130_000)
      expect(attempts).toHaveLength(1)
    }))
})
