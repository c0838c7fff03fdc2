// Runs the SDK and a broker in the virtual time of a World, each process with its own event loop.
//
// The World runs one event per macrotask, so all promise work until the next event belongs to the process of that
// event. This lets the few timers that bypass the clock interfaces be replaced globally, and still stop with a process.

import { setImmediate as realIteration } from 'node:timers/promises'
import { sliceClock } from '../../../wire/async/time-slice.ts'
import { Process, type World } from '../world.ts'

const runMsMax = 4 * 3_600_000
/** The duration of an event loop iteration. It is not 0, so that a loop that yields lets the time advance. */
const iterationMs = 0.01

let current: EventLoop
/** The synchronous work of all processes. They share the time slices, which therefore need a common clock. */
let cpuMs = 0

/** A process whose code can block its event loop, while other processes continue. */
export class EventLoop extends Process {
  /** The longest synchronous work so far that no event loop iteration has interrupted. */
  blockedMsMax = 0
  /** The process warnings, as `CODE: message`. */
  readonly warnings: string[] = []
  readonly #world: World
  readonly #overdue: (() => void)[] = []
  #blockedUntil = 0
  /** The synchronous work in the latest event that had any. */
  #work = { events: 0, ms: 0 }

  constructor(world: World) {
    super(world)
    this.#world = world
  }

  override now(): number {
    return Math.max(this.#world.now, this.#blockedUntil)
  }

  override wall(): number {
    return Math.floor(super.wall() + this.blockedMs)
  }

  /** How far this process is ahead of the World's time. */
  get blockedMs(): number {
    return this.now() - this.#world.now
  }

  /** Simulates synchronous work: this process's clock advances, and its timers and messages wait. */
  block(ms: number): void {
    this.#blockedUntil = this.now() + ms
    cpuMs += ms
    const { events } = this.#world
    this.#work = { events, ms: ms + (this.#work.events === events ? this.#work.ms : 0) }
    this.blockedMsMax = Math.max(this.blockedMsMax, this.#work.ms)
  }

  /** Like `setTimeout`. @returns a function that cancels the call */
  schedule(delayMs: number, run: () => void): () => void {
    let pending: (() => void) | undefined = run
    this.#world.at(this.blockedMs + delayMs, () => pending && this.enter(() => pending?.()))
    return () => {
      pending = undefined
    }
  }

  override sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return super.sleep(this.blockedMs + ms, signal)
  }

  override enter(run: () => void): void {
    if (this.#overdue.push(run) === 1) this.#runNext()
  }

  #runNext(): void {
    const run = this.blockedMs > 1e-6 ? undefined : this.#overdue.shift()
    if (this.#overdue.length > 0) this.#world.at(this.blockedMs, () => this.#runNext())
    if (run !== undefined) super.enter(() => runIn(this, run))
  }
}

function runIn(loop: EventLoop, run: () => void): void {
  current = loop
  run()
}

/** Runs the World until `main` settles. @throws like {@link World.run} */
export async function runInVirtualTime(
  world: World,
  driver: EventLoop,
  main: () => Promise<void>,
): Promise<void> {
  await realIteration()
  current = driver
  cpuMs = 0
  const immediates = new Immediates(world)
  const restores = [
    replace(globalThis, 'setImmediate', (run: () => void) => immediates.add(current, run)),
    replace(globalThis, 'setInterval', (run: () => void, ms: number) => repeat(current, ms, run)),
    replace(globalThis, 'clearInterval', (cancel?: () => void) => cancel?.()),
    replace(sliceClock, 'now', () => cpuMs),
    replace(performance, 'now', () => current.now()),
    replace(globalThis.crypto, 'getRandomValues', (bytes: Uint8Array) => {
      bytes.set(bytes.map(() => world.rng.int(256)))
      return bytes
    }),
    replace(process, 'emitWarning', (message: string, options?: { readonly code?: string }) =>
      current.warnings.push(`${options?.code}: ${message}`),
    ),
  ]
  try {
    await world.run(main, runMsMax)
  } finally {
    await immediates.drain()
    for (const restore of restores) restore()
  }
}

/** The callbacks of `setImmediate`. Those of a dead process run too, because they end process-wide time slices. */
class Immediates {
  readonly #world: World
  readonly #queues = new Map<EventLoop, (() => void)[]>()

  constructor(world: World) {
    this.#world = world
  }

  add(loop: EventLoop, run: () => void): void {
    const queue = this.#queues.get(loop) ?? []
    this.#queues.set(loop, queue)
    queue.push(run)
    const runNext = (): void => {
      if (loop.blockedMs > 0) this.#world.at(loop.blockedMs + iterationMs, runNext)
      else runIn(loop, () => queue.shift()?.())
    }
    this.#world.at(loop.blockedMs + iterationMs, runNext)
  }

  /** Lets the time slices end before the next test starts. */
  async drain(): Promise<void> {
    for (let iteration = 0; iteration < 100; iteration++) {
      const pending = [...this.#queues.values()].flatMap(queue => queue.splice(0))
      for (const run of pending) run()
      await realIteration()
    }
  }
}

function repeat(loop: EventLoop, ms: number, run: () => void): () => void {
  const tick = (): void => {
    cancel = loop.schedule(ms, tick)
    run()
  }
  let cancel = loop.schedule(ms, tick)
  return () => cancel()
}

/** Unlike a spy, it does not record the calls. @returns a function that restores the property */
function replace(target: object, name: string, value: unknown): () => void {
  const original = Object.getOwnPropertyDescriptor(target, name)
  Object.defineProperty(target, name, { value, configurable: true, writable: true })
  return () =>
    original ? Reflect.defineProperty(target, name, original) : Reflect.deleteProperty(target, name)
}
