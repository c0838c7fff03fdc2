// Runs the real SDK against a real broker in seeded virtual time, so that tests can use the default timeouts, wait for
// minutes, and assert exact delays. Only the sockets and the clocks are replaced. It needs vitest.
//
// Virtual time does not wait for the thread pool or for `import()`, so compression and tracing cannot be used.

import { vi } from 'vitest'
import type { Settings } from '../../../broker/core/config/settings.ts'
import * as platform from '../../../wire/transport/platform.node.ts'
import * as transport from '../../../wire/transport/socket.node.ts'
import { check } from '../service/checks.ts'
import { type Rng, World } from '../world.ts'
import { BrokerProcess } from './broker-process.ts'
import { ClientProcess } from './client-process.ts'
import { EventLoop, runInVirtualTime } from './virtual-time.ts'

const pollMs = 50

/** Starts a broker, and runs `main`. Nothing needs to be closed. @throws its error, or any unhandled rejection */
export async function simulate(
  seed: number,
  settings: Partial<Settings>,
  main: (simulation: Simulation) => Promise<void>,
): Promise<void> {
  const simulation = new Simulation(seed, settings)
  const { world, driver, broker, processes } = simulation
  const spy = vi.spyOn(transport, 'openSocket').mockImplementation((url, options) => {
    const process = processes.find(({ host }) => host === new URL(url).hostname)
    check(process !== undefined, `no simulated process uses ${url}`)
    return process.openSocket(options)
  })
  const yields = vi
    .spyOn(platform, 'nextRealLoopIteration')
    .mockImplementation(platform.nextLoopIteration)
  try {
    await runInVirtualTime(world, driver, async () => {
      await broker.start()
      await main(simulation)
    })
  } finally {
    spy.mockRestore()
    yields.mockRestore()
  }
}

export class Simulation {
  readonly world: World
  readonly rng: Rng
  /** The test's own event loop, which no fault affects. */
  readonly driver: EventLoop
  readonly broker: BrokerProcess
  /** Includes the dead ones. */
  readonly processes: ClientProcess[] = []

  constructor(seed: number, settings: Partial<Settings>) {
    this.world = new World(seed)
    this.rng = this.world.rng
    this.driver = new EventLoop(this.world)
    this.broker = new BrokerProcess(this.world, settings)
  }

  get now(): number {
    return this.world.now
  }

  spawn(): ClientProcess {
    const process = new ClientProcess(this.world, this.broker, `p${this.processes.length}.invalid`)
    this.processes.push(process)
    return process
  }

  sleep(ms: number): Promise<void> {
    return this.driver.sleep(ms)
  }

  /** Kills the broker, and restarts it after `ms`. */
  async outage(ms: number): Promise<void> {
    this.broker.kill()
    await this.sleep(ms)
    await this.broker.start()
  }

  /** Polls the condition. @throws InvariantError after `boundMs` */
  async until(name: string, boundMs: number, holds: () => boolean): Promise<void> {
    const deadline = this.now + boundMs
    while (!holds()) {
      check(this.now < deadline, `${name}: not within ${boundMs} ms`)
      await this.sleep(pollMs)
    }
  }
}
