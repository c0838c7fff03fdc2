// Holds a target's stateful fixture. It is created for the first input and replaced periodically, because it grows.

import type { Target } from './target.ts'

export interface Fixture {
  /** @returns whether the input was accepted @throws a finding */
  give(input: Uint8Array): boolean | Promise<boolean>
  close(): Promise<void>
}

export class FixtureHolder<W extends Fixture> {
  private current: W | undefined
  private readonly open: () => Promise<W>
  private readonly inputsMax: number
  private given = 0

  /** `inputsMax`: inputs per fixture, which can be exceeded until the next check. */
  constructor(open: () => Promise<W>, inputsMax: number) {
    this.open = open
    this.inputsMax = inputsMax
  }

  /** The `run` and `check` of a target; `check` periodically asserts the fixture's invariants. */
  target(check: (fixture: W) => void = () => {}): Pick<Target, 'run' | 'check'> & {
    readonly close: () => Promise<void>
  } {
    return {
      run: async input => {
        this.current ??= await this.open()
        this.given++
        return this.current.give(Uint8Array.from(input))
      },
      check: async () => {
        if (this.current !== undefined) check(this.current)
        if (this.given >= this.inputsMax) await this.close()
      },
      close: () => this.close(),
    }
  }

  private async close(): Promise<void> {
    const old = this.current
    this.current = undefined
    this.given = 0
    await old?.close()
  }
}
