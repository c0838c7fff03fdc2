// An idle broker sleeps. These tests count its timers on the simulated clock.

import { expect, it, vi } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { idleIf } from '../../../broker/core/host/background-tasks.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { Account } from '../../../broker/core/load/account.ts'
import { ServiceNode } from '../../simulation/service/service-node.ts'
import { World } from '../../simulation/world.ts'
import { SimStandalone } from '../core/host/health/sim-standalone.ts'

const idleSeconds = 20

/** Runs `before` on a broker with default settings. @returns the timers per second that fire some time later */
async function countIdleTimers(
  before: (setup: SimStandalone, node: ServiceNode) => unknown,
): Promise<number> {
  const world = new World(1)
  const setup = new SimStandalone(world, {}, 2 ** 36)
  const { clock } = setup
  const sleep = clock.sleep.bind(clock)
  let timers = 0
  vi.spyOn(clock, 'sleep').mockImplementation((ms, signal) =>
    sleep(ms, signal).then(() => void timers++),
  )
  await world.run(async () => {
    await setup.start()
    const node = new ServiceNode({
      name: 'n1',
      process: clock,
      broker: setup.broker,
      settings: resolveSettings({ flags: {} }),
      logger: silentLogger,
      applications,
      directory: undefined,
      brokers: () => [],
    })
    await before(setup, node)
    await sleep(5000)
    timers = 0
    await sleep(idleSeconds * 1000)
  }, 60_000)
  return timers / idleSeconds
}

it('wakes about twice a second after its start', async () => {
  const timers = await countIdleTimers(() => {})
  expect(timers).toBeGreaterThanOrEqual(1)
  expect(timers).toBeLessThan(2.5)
})

it('goes back to sleep after writes and timeouts', async () => {
  const timers = await countIdleTimers(async (setup, { context }) => {
    const [{ admission }, account] = [context.load, new Account('a')]
    for (let i = 0; i < 30; i++) {
      admission.admit(account, 100)
      await setup.write()
      admission.release(account, 100)
      await new Promise<void>(resolve => context.timers.after(70, resolve))
    }
  })
  expect(timers).toBeLessThan(2.5)
})

it('wakes its idle tasks for any entry, even one that changes no topic', async () => {
  let runs = 0
  await countIdleTimers(async ({ broker, clock }) => {
    const run = async (): Promise<unknown> => idleIf(++runs > 0)
    broker.startTask({ name: 'count', consequence: 'none', intervalMs: 100, run })
    await clock.sleep(5000)
    runs = 0
    await broker.propose({ type: 'void' })
  })
  expect(runs).toBe(2)
})
