// Runs a provocation in simulated time, for conditions that take long to arise, or last only for moments.

import { expect } from 'vitest'
import { Broker } from '../../../../../broker/broker.ts'
import { Families } from '../../../../../broker/metrics/families.ts'
import { healthMetrics } from '../../../../../broker/metrics/health-metrics.ts'
import { SimDisk } from '../../../../simulation/sim-disk.ts'
import { Process, World } from '../../../../simulation/world.ts'
import { renderFamilies } from '../../../../support/broker/render-families.ts'
import { hasFinding, type Observation, type Provocation } from './provocation.ts'

export interface Simulated {
  /** The broker that must report the finding, while it runs. */
  readonly observed: Broker | undefined
  start(): Promise<void>
}

/** The broker must start without the finding. The run ends once it has it, even if `provoke` is still waiting. */
export function simulated<T extends Simulated>(
  create: (world: World) => T,
  provoke: (setup: T) => unknown,
  runMsMax = 300_000,
): Provocation {
  return async code => {
    const world = new World(1)
    const [setup, clock] = [create(world), new Process(world)]
    let observation: Observation | undefined
    await world.run(async () => {
      await setup.start()
      expect(hasFinding((setup.observed as Broker).health(), code)).toBe(false)
      Promise.resolve(provoke(setup)).catch(error => world.fail(error))
      while (setup.observed === undefined || !hasFinding(setup.observed.health(), code)) {
        // The interval grows, so that a run of hours stays cheap.
        await clock.sleep(1 + world.now / 5000)
      }
      const families = new Families()
      healthMetrics(families, setup.observed)
      observation = { health: setup.observed.health(), metrics: renderFamilies(families) }
    }, runMsMax)
    return observation as Observation
  }
}

/** Changes one byte wherever the log has stored `text`. */
export function corrupt(disk: SimDisk, text: string): void {
  for (const path of disk.paths()) {
    const at = Buffer.from(disk.content(path)).indexOf(text)
    if (at >= 0) disk.corrupt(path, at, byte => byte ^ 1)
  }
}
