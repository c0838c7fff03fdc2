// Lets a whole process skip time: the wall clock, the monotonic clock, the uptime and the global timers advance
// together. Between skips they run at normal speed. Node's own timers and `node:timers` stay on real time.

import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { clearTimeout as clearReal, setTimeout as setReal } from 'node:timers'

export const dayMs = 86_400_000

const pending = new Set<SkippingTimer>()
let skippedMs = 0

/** Call it once, before anything reads a clock. */
export function installProcessClock(): void {
  const [wall, monotonic, uptime] = [Date.now, performance.now.bind(performance), os.uptime]
  Date.now = () => wall() + skippedMs
  performance.now = () => monotonic() + skippedMs
  os.uptime = () => uptime() + skippedMs / 1000
  syncBuiltinESMExports()
  const start =
    (repeats: boolean) =>
    (fn: (...args: unknown[]) => void, ms = 0, ...args: unknown[]): SkippingTimer =>
      new SkippingTimer(() => fn(...args), ms, repeats).refresh()
  const clear = (timer?: { close(): unknown }): void => void timer?.close()
  Object.assign(globalThis, {
    setTimeout: start(false),
    setInterval: start(true),
    clearTimeout: clear,
    clearInterval: clear,
  })
}

/** Each timer that becomes due fires once, as after a pause of the process. */
export function skipTime(ms: number): void {
  skippedMs += ms
  for (const timer of [...pending].sort((a, b) => a.dueAt - b.dueAt)) timer.schedule()
}

/** Like Node's `Timeout`, but it always keeps the process alive. */
class SkippingTimer {
  dueAt = 0
  private readonly fn: () => void
  private readonly ms: number
  private readonly repeats: boolean
  private real: NodeJS.Timeout | undefined

  constructor(fn: () => void, ms: number, repeats: boolean) {
    this.fn = fn
    this.ms = ms
    this.repeats = repeats
  }

  refresh(): this {
    this.dueAt = performance.now() + this.ms
    pending.add(this)
    this.schedule()
    return this
  }

  schedule(): void {
    clearReal(this.real)
    const fire = (): void => {
      if (this.repeats) this.refresh()
      else this.close()
      this.fn()
    }
    this.real = setReal(fire, Math.max(1, Math.ceil(this.dueAt - performance.now())))
  }

  close(): void {
    clearReal(this.real)
    pending.delete(this)
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }
}
