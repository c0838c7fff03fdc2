// Proposes batch relocations in small groups, so that they do not delay client requests.

import type { Throttle } from '../../../../loglets/file/disk-pacer.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import type { Move } from '../../state/commands.ts'
import type { TaskContext } from '../task-context.ts'
import type { Headroom } from './headroom.ts'

export interface MoverOptions extends TaskContext {
  readonly log: VirtualLog
  readonly clock: Clock
  readonly throttle: Throttle
  /** Without it, the storage counts as unlimited. */
  readonly headroom?: Headroom
  /** Runs work only while the log is entirely on durable loglets. @throws THROTTLED */
  readonly whileDurable: <T>(work: () => Promise<T>) => Promise<T>
}

export interface MoveLimits {
  readonly bytes: number
  readonly moves: number
}

/** The size of one `relocate` command. */
export const commandLimits: MoveLimits = { bytes: 256 << 10, moves: 500 }

/** @returns the number of batches that were still at their expected locations */
export async function proposeMoves(
  { propose, whileDurable }: MoverOptions,
  moves: readonly Move[],
): Promise<number> {
  const decision = await whileDurable(() => propose({ type: 'relocate', moves }))
  return decision.ok ? Number(decision.result?.moved ?? 0) : 0
}

/** Proposes the collected moves, if there are any. @returns whether all of them took effect */
export async function flushMoves(options: MoverOptions, group: MoveGroup<Move>): Promise<boolean> {
  options.headroom?.requireSpare(group.bytes)
  const moves = group.take()
  return moves.length === 0 || (await proposeMoves(options, moves)) === moves.length
}

/** Splits items into groups for one `relocate` command each. */
export function* inCommands<T>(
  items: Iterable<T>,
  bytesOf: (item: T) => number,
  bytesMax = Infinity,
): Generator<T[]> {
  const group = new MoveGroup<T>({
    ...commandLimits,
    bytes: Math.min(commandLimits.bytes, bytesMax),
  })
  for (const item of items) if (group.add(item, bytesOf(item))) yield group.take()
  const rest = group.take()
  if (rest.length > 0) yield rest
}

/** Collects items up to the limits. */
export class MoveGroup<T> {
  bytes = 0
  private items: T[] = []
  private readonly limits: MoveLimits

  constructor(limits = commandLimits) {
    this.limits = limits
  }

  get length(): number {
    return this.items.length
  }

  /** @returns whether the group is now full */
  add(item: T, bytes: number): boolean {
    this.items.push(item)
    this.bytes += bytes
    return this.reaches(this.limits)
  }

  reaches({ bytes, moves }: MoveLimits): boolean {
    return this.bytes >= bytes || this.items.length >= moves
  }

  take(): T[] {
    const { items } = this
    this.items = []
    this.bytes = 0
    return items
  }
}
