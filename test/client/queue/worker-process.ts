// Simulates a worker process inside the test's process. It has its own clock, and therefore its own isolation of
// suspects, and it can crash: from then on the broker hears nothing from it.

import { onTestFinished } from 'vitest'
import { type ClientClock, systemClock } from '../../../client/base/clock.ts'
import { type Client, connect } from '../../../client/index.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'

export interface WorkerProcess {
  readonly client: Client
  readonly isCrashed: () => boolean
  readonly crash: () => void
  /** Runs the pending timers that were set for this delay. @returns whether there were any */
  readonly fireTimers: (delayMs: number) => boolean
}

export async function startWorkerProcess(port: number): Promise<WorkerProcess> {
  const timers = new Set<{ readonly delayMs: number; readonly fire: () => void }>()
  const clock: ClientClock = {
    ...systemClock,
    schedule: (delayMs, run) => {
      const cancel = (): void => {
        timers.delete(timer)
        cancelTimer()
      }
      const timer = { delayMs, fire: () => (cancel(), run()) }
      const cancelTimer = systemClock.schedule(delayMs, timer.fire)
      timers.add(timer)
      return cancel
    },
  }
  const proxy = await TcpProxy.start(port)
  const client = await connect(proxy.url, { clock, brokerTimeoutMs: 60_000 })
  let isCrashed = false
  onTestFinished(async () => {
    await client.close({ timeoutMs: 0 })
    await proxy.close()
  })
  return {
    client,
    isCrashed: () => isCrashed,
    crash: () => {
      isCrashed = true
      proxy.cut()
      void client.close({ timeoutMs: 0 })
    },
    fireTimers: delayMs => {
      const due = [...timers].filter(timer => timer.delayMs === delayMs)
      for (const { fire } of due) fire()
      return due.length > 0
    },
  }
}

export const never = (): Promise<never> => new Promise(() => {})
