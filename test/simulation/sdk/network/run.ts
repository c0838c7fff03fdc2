// One run of the network model: a random link, its faults, and the values to transfer.

import { crc32 } from '../../../../wire/index.ts'
import type { Rng } from '../../world.ts'
import type { Page } from './page.ts'

/** Writes or reads with one API of the SDK, and checks the result. It calls `start` when the page opens. */
export type Workload = (run: Run) => Promise<void>

/** Just below the default `max.message.bytes`. */
const recordBytesMax = 1_040_000
/** From a hiccup to longer than the delivery timeout and the lifetime of a token. */
const faultDurationsMs = [300, 1500, 3000, 12_000, 35_000, 50_000, 130_000, 400_000]

export class Run {
  readonly page: Page
  readonly rng: Rng
  /** Without faults, the link is only slow, so nothing may fail or reconnect. */
  readonly hasFaults: boolean
  /** Resolves when the last fault is over. */
  readonly calm: Promise<void>
  /** Describes the link and its faults. */
  readonly trace: string[] = []
  readonly #started: () => void
  #values = 0

  constructor(page: Page, hasFaults: boolean) {
    const { rng } = page.simulation
    this.page = page
    this.rng = rng
    this.hasFaults = hasFaults
    const link = {
      latencyMs: rng.pick([10, 50, 300]),
      uploadRate: rng.pick([30, 30, 125]),
      downloadRate: rng.pick([30, 30, 125]),
      bufferBytes: rng.pick([64 << 10, 4 << 20]),
    }
    Object.assign(page.network, link)
    page.tokenTtlMs = rng.pick([120_000, 300_000])
    // A token that expires behind an upload ends the connection.
    if (!hasFaults) page.tokenTtlMs = 600_000
    this.trace.push(JSON.stringify({ ...link, tokenTtlMs: page.tokenTtlMs }))
    let started = (): void => {}
    this.calm = new Promise<void>(resolve => {
      started = resolve
    }).then(() => this.#injectFaults())
    this.#started = started
  }

  start(): void {
    this.#started()
  }

  /** Distinct values in random order: one of `bytesMax`, a few large ones, and small ones. */
  values(count: number, bytesMax = recordBytesMax): string[] {
    const { rng } = this
    const largest = rng.int(count)
    return Array.from({ length: count }, (_, i) => {
      const bytes = rng.chance(0.15) ? rng.int(150_000) : rng.int(2000)
      return `${this.#values++}:`.padEnd(
        i === largest ? bytesMax : Math.min(bytes, bytesMax),
        'abcdefg',
      )
    })
  }

  /** Calls `action` for each item, with random pauses, so that the calls meet the faults. */
  async pace<T>(items: readonly T[], action: (item: T, index: number) => unknown): Promise<void> {
    for (const [index, item] of items.entries()) {
      await this.page.simulation.sleep(this.rng.pick([0, 100, 3000, 20_000]))
      await action(item, index)
    }
  }

  /** Polls the condition. The model bounds the time. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.page.simulation.sleep(250)
  }

  async #injectFaults(): Promise<void> {
    const { page, rng } = this
    const { process, simulation } = page
    for (let faults = this.hasFaults ? 1 + rng.int(3) : 0; faults > 0; faults--) {
      // The moments range from the handshake to the end of a long transfer, and include a token's refresh.
      if (rng.chance(0.15)) await this.#nextToken()
      await simulation.sleep(rng.int(rng.pick([10 * page.network.latencyMs, 5000, 60_000])))
      const [kind, ms] = [rng.pick(['stall', 'sever', 'reset']), rng.pick(faultDurationsMs)]
      this.trace.push(`${kind} at ${Math.round(simulation.now)} ms for ${ms} ms`)
      if (kind === 'sever') process.severConnections()
      if (kind === 'reset') {
        process.resetConnections()
        await simulation.sleep(page.network.latencyMs + 2)
      }
      process.stall(ms)
      await simulation.sleep(ms)
    }
  }

  #nextToken(): Promise<void> {
    return new Promise(resolve => {
      this.page.onToken = resolve
    })
  }
}

/** Stands for a value in comparisons, because an error message cannot show the whole. */
export function digest(value: unknown): string {
  const text = String(value)
  return `${text.slice(0, 8)}…${text.length}#${crc32(Buffer.from(text))}`
}
