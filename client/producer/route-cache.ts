// A producer's routes by topic, with eviction of idle ones, so that memory does not grow with every topic ever written.
//
// An application with a topic per stream never returns to most topics, so only a few idle routes are kept. One that
// writes to thousands of topics in rotation would then look each up again for every write. So, as with the ghost list
// of a 2Q cache, a route that is needed again after its eviction is kept until it has been idle for five minutes.

import { murmur2 } from '../../wire/batches/partitioner.ts'
import type { ClientClock } from '../base/clock.ts'
import type { TopicRoute } from './topic-route.ts'

export interface RouteCacheOwner {
  create(topic: string): TopicRoute
  canEvict(route: TopicRoute): boolean
  onEvicted(route: TopicRoute): void
}

interface Entry {
  readonly route: TopicRoute
  readonly isRecurring: boolean
  /** Whether it was used since the last sweep. A flag is cheaper than reading the clock for each record. */
  isUsed: boolean
  lastUsedMs: number
}

/** Above this number of non-recurring routes, half as many are kept. That limits the rate of new producer IDs. */
const routesMax = 256
/** As Kafka's `metadata.max.idle.ms`. */
const idleMsMax = 300_000
const sweepMs = 250
const ghostSlots = 1 << 15
const encoder = new TextEncoder()

export class RouteCache {
  readonly #clock: ClientClock
  readonly #owner: RouteCacheOwner
  readonly #entries = new Map<string, Entry>()
  /** A direct-mapped table of the hashes of evicted topics. A collision costs only one more lookup. */
  #ghosts: Int32Array | undefined
  #cancelSweep: (() => void) | undefined
  #isClosed = false

  constructor(clock: ClientClock, owner: RouteCacheOwner) {
    this.#clock = clock
    this.#owner = owner
  }

  /** The topic's route if it has one. This does not count as a use. */
  get(topic: string): TopicRoute | undefined {
    return this.#entries.get(topic)?.route
  }

  /** The topic's route, which is created if needed. */
  use(topic: string): TopicRoute {
    let entry = this.#entries.get(topic)
    if (entry === undefined) {
      const route = this.#owner.create(topic)
      const hash = hashTopic(topic)
      const isRecurring = this.#ghosts?.[hash % ghostSlots] === hash
      entry = { route, isRecurring, isUsed: true, lastUsedMs: 0 }
      this.#entries.set(topic, entry)
      this.#scheduleSweep()
    }
    entry.isUsed = true
    return entry.route
  }

  *values(): Generator<TopicRoute> {
    for (const { route } of this.#entries.values()) yield route
  }

  /** Stops evicting. */
  close(): void {
    this.#isClosed = true
    this.#cancelSweep?.()
  }

  /** Only new routes add memory, so a producer with few topics has no timer. */
  #scheduleSweep(): void {
    if (this.#cancelSweep || this.#isClosed || this.#entries.size <= routesMax) return
    this.#cancelSweep = this.#clock.schedule(sweepMs, () => {
      this.#cancelSweep = undefined
      this.#sweep()
    })
  }

  #sweep(): void {
    const nowMs = this.#clock.nowMs()
    const candidates: Entry[] = []
    let count = 0
    let hasUsed = false
    for (const entry of this.#entries.values()) {
      const isActive = entry.isUsed || !entry.route.isIdle
      entry.isUsed = false
      if (isActive) entry.lastUsedMs = nowMs
      else if (!this.#owner.canEvict(entry.route)) continue
      if (nowMs - entry.lastUsedMs >= idleMsMax) this.#evict(entry)
      else if (!entry.isRecurring) {
        count++
        if (isActive) hasUsed = true
        else candidates.push(entry)
      }
    }
    if (count <= routesMax) return
    candidates.sort((a, b) => a.lastUsedMs - b.lastUsedMs)
    for (const entry of candidates.slice(0, count - routesMax / 2)) this.#evict(entry)
    if (hasUsed) this.#scheduleSweep()
  }

  #evict({ route }: Entry): void {
    const hash = hashTopic(route.name)
    this.#ghosts ??= new Int32Array(ghostSlots)
    this.#ghosts[hash % ghostSlots] = hash
    this.#entries.delete(route.name)
    this.#owner.onEvicted(route)
  }
}

function hashTopic(topic: string): number {
  return murmur2(encoder.encode(topic)) & 0x7fffffff
}
