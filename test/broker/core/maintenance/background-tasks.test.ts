// A maintenance task that fails is logged, counted and shown in health until it works again.

import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { BackgroundTasks, idleIf } from '../../../../broker/core/host/background-tasks.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { runPeriodicTasks } from '../../../../broker/core/maintenance/periodic-tasks.ts'
import { Process, World } from '../../../simulation/world.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { startBucket, write } from '../../../support/broker/start/bucket.ts'
import { errorResponse } from '../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../support/until.ts'

const minuteMs = 60_000

/** Runs in simulated time. */
function withTasks(
  body: (tasks: BackgroundTasks, clock: Process, warnings: object[]) => Promise<void>,
): Promise<void> {
  const world = new World(1)
  const clock = new Process(world)
  const stopping = new AbortController()
  const warnings: object[] = []
  const logger = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) }
  const tasks = new BackgroundTasks(clock, logger, stopping.signal)
  return world.run(
    () => body(tasks, clock, warnings).finally(() => stopping.abort()),
    60 * minuteMs,
  )
}

describe('an idle task', () => {
  it('sleeps until the log moves, and then runs within its interval', () =>
    withTasks(async (tasks, clock) => {
      const runs: number[] = []
      void tasks.every('group-sweep', 200, async () => idleIf(runs.push(clock.now()) > 0))
      await clock.sleep(minuteMs + 30)
      tasks.onLogMoved()
      await clock.sleep(minuteMs)
      expect(runs).toEqual([200, minuteMs + 230, minuteMs + 430])
    }))

  it('does not miss a move of the log during its run', () =>
    withTasks(async (tasks, clock) => {
      let runs = 0
      void tasks.every('group-sweep', 200, async () => {
        if (++runs === 1) tasks.onLogMoved()
        return idleIf(true)
      })
      await clock.sleep(minuteMs)
      expect(runs).toBe(2)
    }))

  it('runs at its deadline if the log stands still', () =>
    withTasks(async (tasks, clock) => {
      const runs: number[] = []
      void tasks.every('space-check', 100, async () => idleIf(runs.push(clock.now()) > 0, 1000))
      await clock.sleep(2500)
      expect(runs).toEqual([100, 1000, 2000])
    }))
})

describe('a task that fails', () => {
  it('is retried before its interval is over, and reported until it succeeds', () =>
    withTasks(async (tasks, clock, warnings) => {
      let failuresLeft = 3
      void tasks.every('token-sweep', 10 * minuteMs, async () => {
        if (failuresLeft-- > 0) throw new Error('no luck')
      })
      await clock.sleep(10 * minuteMs + 3500)
      expect(tasks.findings()).toEqual([
        {
          code: 'TASK_FAILING',
          level: 'degraded',
          text: expect.stringMatching(/token-sweep failed 3 times.*no luck/),
        },
      ])
      expect(warnings[0]).toMatchObject({ job: 'token-sweep', error: 'no luck' })
      await clock.sleep(4000)
      expect(tasks.findings()).toEqual([])
      expect(tasks.failures.get('token-sweep')).toBe(3)
    }))

  it('does not flood the log', () =>
    withTasks(async (tasks, clock, warnings) => {
      void tasks.every('group-sweep', 100, () => Promise.reject(new Error('no luck')))
      await clock.sleep(minuteMs)
      expect(tasks.failures.get('group-sweep')).toBeGreaterThan(500)
      expect(warnings.length).toBeLessThan(10)
    }))

  it('is reported whichever of the periodic tasks it is', () =>
    withTasks(async (tasks, clock) => {
      const broken: never = new Proxy({} as never, {
        get: () => {
          throw new Error('broken')
        },
      })
      const times = {
        intervalMs: 1000,
        eraseIntervalMs: -1,
        producerIdleMs: () => 1,
        retentionMs: 1,
        sparesUnread: true,
        startedAt: 0,
        now: () => 0,
      }
      const parts = { machine: broken, log: broken, propose: broken, isLeader: () => true }
      void runPeriodicTasks(tasks, { ...times, ...parts, clock })
      await clock.sleep(11 * minuteMs)
      expect([...tasks.failures].flatMap(([task, count]) => (count > 0 ? [task] : []))).toEqual([
        'producer-expiry',
        'group-sweep',
        'restore-sweep',
        'token-sweep',
        'transaction-timeouts',
        'orphan-cleanup',
        'ownership-check',
      ])
    }))
})

describe('a running broker', () => {
  const scene = useSnapshotFixture()

  it('shows a failing task in health and in its metrics', async () => {
    const s3 = await startBucket()
    const data = join(scene.directory, 'data')
    const first = await scene.broker({ data })
    await write(first, 'a')
    await first.broker.sealLog()
    await first.broker.moveSegment(0, s3.spec)
    await first.close()
    s3.before = () => errorResponse(403, 'AccessDenied')
    const { broker, port } = await scene.broker({ data })
    const isReported = (): boolean =>
      broker.health().problems.some(text => /ownership-check failed.*AccessDenied/.test(text))
    await until(isReported)
    const page = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    expect(page).toMatch(/logloom_background_job_failures_total\{name="ownership-check"\} [1-9]/)
    s3.before = () => undefined
    await until(() => !isReported())
  })
})
