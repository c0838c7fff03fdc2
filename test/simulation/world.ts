// The seeded world: a simulation's time, randomness and scheduling. One event runs per macrotask, so all promise work
// that an event causes is done before the next one. Ties and latencies are drawn from the seed, and the same seed gives
// the same trace hash.
//
// A Process is a failure domain. Once it is killed, nothing that it was waiting for resolves and its later calls never
// return, as with kill -9. Modeled on FoundationDB's simulator and TigerBeetle's VOPR (docs/internals/architecture.md
// 9).

import { setImmediate } from 'node:timers'
import type { Clock, Disk, DiskFile, Random } from '../../loglets/ports/ports.ts'
import { assertionListeners } from '../../wire/assert.ts'

interface Event {
  readonly time: number
  readonly key: number
  readonly run: () => void
}

/** xorshift128+ seeded by splitmix; numbers in [0, 1). */
export class Rng implements Random {
  private a: number
  private b: number
  private c: number
  private d: number

  constructor(seed: number) {
    let s = seed | 0
    const mix = (): number => {
      s = (s + 0x9e3779b9) | 0
      let z = s
      z = Math.imul(z ^ (z >>> 16), 0x85ebca6b)
      z = Math.imul(z ^ (z >>> 13), 0xc2b2ae35)
      return (z ^ (z >>> 16)) >>> 0
    }
    this.a = mix()
    this.b = mix()
    this.c = mix()
    this.d = mix()
  }

  u32(): number {
    const t = this.b << 9
    let r = Math.imul(this.a, 5)
    r = Math.imul((r << 7) | (r >>> 25), 9)
    this.c ^= this.a
    this.d ^= this.b
    this.b ^= this.c
    this.a ^= this.d
    this.c ^= t
    this.d = (this.d << 11) | (this.d >>> 21)
    return r >>> 0
  }

  next(): number {
    return this.u32() / 2 ** 32
  }

  /** Integer in [0, n). */
  int(n: number): number {
    return Math.floor(this.next() * n)
  }

  chance(p: number): boolean {
    return this.next() < p
  }

  pick<T>(items: readonly T[]): T {
    return items[this.int(items.length)] as T
  }

  hex(bytes: number): string {
    let text = ''
    for (let i = 0; i < bytes; i++) text += this.int(256).toString(16).padStart(2, '0')
    return text
  }
}

/** Thrown when the main task does not finish within the simulated time, which indicates a hang. */
export class StalledError extends Error {
  override readonly name = 'StalledError'
}

export class World {
  readonly rng: Rng
  /** Simulated milliseconds. */
  now = 0
  events = 0
  /** Those of the pending sleeps. */
  readonly abortListeners = new Map<() => void, AbortSignal>()
  private hash = 0x811c9dc5
  private readonly queue: Event[] = []
  private failure: unknown

  constructor(seed: number) {
    this.rng = new Rng(seed)
  }

  /** Runs `run` after `delayMs`; simultaneous events run in seeded order. */
  at(delayMs: number, run: () => void): void {
    const event = { time: this.now + delayMs, key: this.rng.u32(), run }
    const { queue } = this
    queue.push(event)
    let i = queue.length - 1
    while (i > 0) {
      const parent = (i - 1) >> 1
      if (!before(event, queue[parent] as Event)) break
      queue[i] = queue[parent] as Event
      i = parent
    }
    queue[i] = event
  }

  /** Mixes a line into the trace hash; compared between two runs of one seed. */
  trace(line: string): void {
    for (let i = 0; i < line.length; i++)
      this.hash = Math.imul(this.hash ^ line.charCodeAt(i), 0x01000193)
  }

  digest(): string {
    return (this.hash >>> 0).toString(16).padStart(8, '0')
  }

  /** Makes the whole run fail. */
  fail(error: unknown): void {
    this.failure ??= error
  }

  /**
   * Runs events until `main` settles.
   * @throws an unhandled rejection; a failed assertion, even if caught; StalledError past `untilMs` of simulated time
   */
  async run(main: () => Promise<void>, untilMs: number): Promise<void> {
    const fail = (error: unknown): void => this.fail(error)
    process.on('unhandledRejection', fail)
    assertionListeners.add(fail)
    try {
      await this.runEvents(main, untilMs)
    } finally {
      assertionListeners.delete(fail)
      process.off('unhandledRejection', fail)
    }
  }

  /** Frees the world. Node keeps a signal from `AbortSignal.any` alive while it has a listener. */
  release(): void {
    for (const [listener, signal] of this.abortListeners)
      signal.removeEventListener('abort', listener)
  }

  private async runEvents(main: () => Promise<void>, untilMs: number): Promise<void> {
    const task = { settled: false }
    main().then(
      () => {
        task.settled = true
      },
      error => {
        this.fail(error)
      },
    )
    while (!task.settled && this.failure === undefined) {
      await new Promise(resolve => setImmediate(resolve))
      if (task.settled || this.failure !== undefined) break
      const event = this.pop()
      if (event === undefined) throw new StalledError(`nothing left to happen at ${this.now} ms`)
      if (event.time > untilMs) throw new StalledError(`not finished after ${untilMs} simulated ms`)
      this.now = event.time
      this.events++
      event.run()
    }
    if (this.failure !== undefined) throw this.failure
  }

  private pop(): Event | undefined {
    const { queue } = this
    const first = queue[0]
    const last = queue.pop()
    if (first === undefined || last === undefined || queue.length === 0) return first
    let i = 0
    for (;;) {
      let child = 2 * i + 1
      if (child >= queue.length) break
      if (child + 1 < queue.length && before(queue[child + 1] as Event, queue[child] as Event))
        child++
      if (!before(queue[child] as Event, last)) break
      queue[i] = queue[child] as Event
      i = child
    }
    queue[i] = last
    return first
  }
}

function before(a: Event, b: Event): boolean {
  return a.time < b.time || (a.time === b.time && a.key < b.key)
}

const wallStart = 1_700_000_000_000
const hungPollMs = 200

/** One incarnation of a simulated process. */
export class Process implements Clock {
  alive = true
  private readonly world: World
  private readonly wallMs: () => number
  private parked: (() => void)[] | undefined
  private pausedAt = 0

  /** `wallMs` returns the current skew of the wall clock. */
  constructor(world: World, wallMs: () => number = () => 0) {
    this.world = world
    this.wallMs = wallMs
  }

  now(): number {
    return this.world.now
  }

  wall(): number {
    return wallStart + this.world.now + this.wallMs()
  }

  kill(): void {
    this.alive = false
    this.parked = undefined
  }

  /** Like SIGSTOP: nothing runs until `resume`, and then all overdue events do. */
  pause(): void {
    if (this.parked === undefined) this.pausedAt = this.world.now
    this.parked ??= []
  }

  /** How long the current pause has lasted, or 0. */
  get pausedMs(): number {
    return this.parked === undefined ? 0 : this.world.now - this.pausedAt
  }

  resume(): void {
    const { parked } = this
    this.parked = undefined
    for (const run of parked ?? []) this.world.at(0, () => this.enter(run))
  }

  /** Runs one event of this process: now, after the pause, or never when it is dead. */
  enter(run: () => void): void {
    if (!this.alive) return
    if (this.parked !== undefined) this.parked.push(run)
    else run()
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason as Error)
        return
      }
      const abort = (): void => reject(signal?.reason as Error)
      signal?.addEventListener('abort', abort, { once: true })
      if (signal !== undefined) this.world.abortListeners.set(abort, signal)
      this.world.at(ms, () =>
        this.enter(() => {
          signal?.removeEventListener('abort', abort)
          this.world.abortListeners.delete(abort)
          resolve()
        }),
      )
    })
  }

  /** Runs a function after the current event, in seeded order among other events. */
  readonly defer = (fn: () => void): void => {
    this.world.at(0, () => this.enter(fn))
  }

  /** A seeded latency; never returns to a dead process. */
  async latency(maxMs: number): Promise<void> {
    await this.sleep(this.world.rng.next() * maxMs)
  }

  /**
   * The disk as this process sees it: every call has latency, waits while the disk is hung, and never returns to a dead
   * process.
   */
  disk(disk: Disk, latencyMs: () => number, isHung: () => boolean = () => false): Disk {
    const through = async <T>(work: () => Promise<T>): Promise<T> => {
      while (isHung()) await this.sleep(hungPollMs)
      await this.latency(latencyMs())
      const result = await work()
      await this.latency(latencyMs() / 4)
      return result
    }
    const hasDurableWrites = this.world.rng.chance(0.5)
    const writeDurably = async (
      file: DiskFile,
      ...write: Parameters<DiskFile['write']>
    ): Promise<void> => {
      await through(() => file.write(...write))
      await through(() => file.datasync())
    }
    const wrap = (file: DiskFile): DiskFile => ({
      ...(hasDurableWrites && { writeDurably: (buffers, at) => writeDurably(file, buffers, at) }),
      write: (buffers, at) => through(() => file.write(buffers, at)),
      read: (at, length) => through(() => file.read(at, length)),
      datasync: () => through(() => file.datasync()),
      truncate: length => through(() => file.truncate(length)),
      size: () => through(() => file.size()),
      close: () => through(() => file.close()),
    })
    const space = disk.space?.bind(disk)
    return {
      ...(space && { space: () => through(space) }),
      open: async (path, options) => wrap(await through(() => disk.open(path, options))),
      list: path => through(() => disk.list(path)),
      mkdir: path => through(() => disk.mkdir(path)),
      exists: path => through(() => disk.exists(path)),
      rename: (from, to) => through(() => disk.rename(from, to)),
      remove: path => through(() => disk.remove(path)),
      syncDir: path => through(() => disk.syncDir(path)),
    }
  }
}
