// What all parts of the `procedures` scenario share: the world, the counted states, and the operator's steps.

import { Strict } from '../strict.ts'
import { Process, type Rng, type World } from '../world.ts'

export class Context {
  readonly world: World
  readonly rng: Rng
  /** For the operator and the clients. It never crashes. */
  readonly clock: Process
  readonly strict: Strict
  readonly states = new Map<string, number>()
  /** For the report of a failure. */
  readonly steps: string[] = []

  constructor(world: World) {
    this.world = world
    this.rng = world.rng
    this.clock = new Process(world)
    this.strict = new Strict(world, state => this.count(state))
  }

  count(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
    this.world.trace(`${this.world.now} ${state}`)
  }

  step(text: string): void {
    this.steps.push(`${(this.world.now / 1000).toFixed(1).padStart(7)} s  ${text}`)
    this.world.trace(text)
    this.print(`== ${text}`)
  }

  readonly print = (line: string): void => {
    if (process.env.SIMULATION_LOG === '1') console.log(Math.round(this.world.now), line)
  }

  /** Polls the condition. @returns false after `timeoutMs` */
  async waitFor(timeoutMs: number, holds: () => boolean): Promise<boolean> {
    const deadline = this.clock.now() + timeoutMs
    while (!holds() && this.clock.now() < deadline) await this.clock.sleep(pollMs)
    return holds()
  }
}

const pollMs = 200
