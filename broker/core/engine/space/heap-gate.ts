// Admission control by the heap that the state takes. It decides before a command is proposed, so apply is unaffected.
// As the state grows, commands are rejected in this order:
//
//   1  at the limit: new topics, groups, queues, transactional ids and keys
//   2  at 5/4 of it: what existing applications add, such as producer ids and members
//   3  never: records, commits of assigned partitions, reconnects and deletions
//
// Step 2 spares a part that is small. So one part cannot starve the others, and applications also restart if the limit
// was lowered below the state.

import { heapLimitBytes } from '../../../../loglets/ports/node-memory-limit.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type Finding, finding } from '../../host/health.ts'
import { LogThrottle } from '../../host/log-throttle.ts'
import type { Command } from '../../state/commands.ts'
import { type HeapGrowth, type HeapPart, heapParts } from '../../state/heap-size.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { estimateGrowth, type HeapUsage, heapUsageOf } from './heap-usage.ts'

/** A broker's {@link stateBytesMax}. */
export interface StateLimit {
  readonly node: string
  readonly bytes: number
}

export interface HeapGateOptions {
  readonly machine: StateMachine
  readonly clock: Clock
  readonly nodeId: string
  /** The limits of the cluster's brokers that are up. Each has the whole state, so the lowest one counts. */
  readonly stateLimits?: (() => readonly StateLimit[]) | undefined
  /** Called with some of the rejections. Most of Kafka's responses cannot carry the message. */
  readonly onRejected: (error: LogloomError) => void
}

/** The heap for code, caches, connections and requests. */
const reservedHeapBytes = 128 << 20
/** The rest leaves space for step 2, and for garbage. */
const stateFraction = 5 / 8
const ceilingFraction = 5 / 4
const warningFraction = 0.8
/** The fraction of the limit that a part may use for existing applications, however large the others are. */
const guaranteedFractions: Partial<HeapUsage> = {
  members: 1 / 4,
  deliveries: 1 / 8,
  producers: 1 / 16,
  transactions: 1 / 16,
  security: 1 / 16,
  leases: 1 / 16,
}
/** Well above the default delivery timeouts, within which a client may retry. */
const producerIdleMsUnderPressure = 15 * 60_000
const retryAfterMs = 100
const limitRefreshMs = 1000

const memoryHint =
  "the limit follows the lowest of the container's memory, memoryLimitBytes and --max-old-space-size"

const remedies: Readonly<Record<HeapPart, string>> = {
  topics: 'delete unused topics, tables or streams',
  groups: 'delete unused consumer groups',
  members: 'stop unused consumers, and delete their groups',
  queues: 'delete unused queues',
  deliveries: 'finish the delayed records of queues',
  producers: 'reuse producers and transactional ids, and wait for the idle ones to expire',
  transactions: 'reuse transactional ids, and end open transactions',
  security: 'delete unused API keys and ACLs',
  leases: 'end unused leases',
}

/** The estimated size of the state at which a broker with this heap rejects new items. */
export function stateBytesMax(heapBytes = heapLimitBytes()): number {
  return Math.floor(Math.max(heapBytes / 5, (heapBytes - reservedHeapBytes) * stateFraction))
}

export class HeapGate {
  private readonly options: HeapGateOptions
  private readonly ownLimit: StateLimit
  private readonly logThrottle: LogThrottle
  /** The growth of the commands that are proposed but not applied yet. */
  private pendingBytes = 0
  private readonly pendingKeys = new Set<string>()
  private lowest: { readonly limit: StateLimit; readonly at: number } | undefined

  constructor(options: HeapGateOptions) {
    this.options = options
    this.ownLimit = { node: options.nodeId, bytes: stateBytesMax() }
    this.logThrottle = new LogThrottle(options.clock)
  }

  get usage(): HeapUsage {
    return heapUsageOf(this.options.machine)
  }

  get limit(): StateLimit {
    const { clock, stateLimits } = this.options
    if (stateLimits === undefined) return this.ownLimit
    if (this.lowest === undefined || clock.now() - this.lowest.at >= limitRefreshMs) {
      const limit = stateLimits().reduce((a, b) => (b.bytes < a.bytes ? b : a), this.ownLimit)
      this.lowest = { limit, at: clock.now() }
    }
    return this.lowest.limit
  }

  /** Whether queues may have more unfinished records than can be locked. */
  get admitsDeliveries(): boolean {
    return this.headroom({ part: 'deliveries', bytes: 0, isNew: false }) > 0
  }

  /** Producer ids cannot be deleted, so they expire sooner while they fill the state. */
  producerIdleMs(configuredMs: number): number {
    const { usage, limit } = this
    const isPressed =
      sum(usage) >= warningFraction * limit.bytes &&
      usage.producers >= warningFraction * guaranteedBytes('producers', limit)
    return isPressed ? Math.min(configuredMs, producerIdleMsUnderPressure) : configuredMs
  }

  /**
   * Counts what the command would add as used.
   * @returns that growth, which must be passed to {@link release} once the proposal has settled
   * @throws LIMIT_EXCEEDED; THROTTLED if it fits only without the pending commands, which apply may yet reject
   */
  admit(command: Command): HeapGrowth | undefined {
    const growth = estimateGrowth(this.options.machine, command)
    if (growth === undefined) return undefined
    const headroom = this.check(growth)
    const { shared, ...rest } = growth
    const isDuplicate = shared !== undefined && this.pendingKeys.has(shared.key)
    const added = isDuplicate ? { ...rest, bytes: growth.bytes - shared.bytes } : growth
    if (added.bytes + this.pendingBytes <= headroom) {
      this.pendingBytes += added.bytes
      if (shared !== undefined) this.pendingKeys.add(shared.key)
      return added
    }
    const message = `pending requests may bring the state to its limit of ${this.limit.bytes} bytes (stateBytesMax)`
    throw new LogloomError('THROTTLED', message, { retryAfterMs })
  }

  /** @returns the bytes that are left for such growth @throws LIMIT_EXCEEDED */
  check(growth: HeapGrowth): number {
    const headroom = this.headroom(growth)
    if (growth.bytes <= headroom) return headroom
    const { usage, limit } = this
    // Kafka's responses have no hint, so the message includes the remedy.
    const error = new LogloomError(
      'LIMIT_EXCEEDED',
      `no memory for ${growth.bytes} more bytes of ${growth.part}: ${describe(usage, limit)}; ` +
        this.describeRemedy(usage, limit),
      { limit: limit.bytes, actual: sum(usage) + growth.bytes, statePart: growth.part },
      { hint: memoryHint },
    )
    if (this.logThrottle.isDue) this.options.onRejected(error)
    throw error
  }

  release({ bytes, shared }: HeapGrowth): void {
    this.pendingBytes -= bytes
    if (shared !== undefined) this.pendingKeys.delete(shared.key)
  }

  findings(): readonly Finding[] {
    const { usage, limit } = this
    if (sum(usage) < warningFraction * limit.bytes) return []
    const effect = 'new topics, groups and producers are rejected at the limit'
    const text = `${this.describeRemedy(usage, limit)}: ${describe(usage, limit)}; ${effect}`
    return [finding('STATE_MEMORY_LOW', text)]
  }

  private headroom({ part, isNew }: HeapGrowth): number {
    const { usage, limit } = this
    if (isNew) return limit.bytes - sum(usage)
    const ceiling = ceilingFraction * limit.bytes
    return Math.max(ceiling - sum(usage), guaranteedBytes(part, limit) - usage[part])
  }

  private describeRemedy(usage: HeapUsage, limit: StateLimit): string {
    const largest = heapParts.reduce((a, b) => (usage[b] > usage[a] ? b : a))
    const broker = limit === this.ownLimit ? 'the broker' : `node ${limit.node}`
    return `${remedies[largest]}, or give ${broker} more memory`
  }
}

function sum(usage: HeapUsage): number {
  return heapParts.reduce((total, part) => total + usage[part], 0)
}

function guaranteedBytes(part: HeapPart, limit: StateLimit): number {
  return (guaranteedFractions[part] ?? 0) * limit.bytes
}

function describe(usage: HeapUsage, limit: StateLimit): string {
  return `the state takes about ${sum(usage)} bytes of heap, and its limit is ${limit.bytes} (stateBytesMax)`
}
