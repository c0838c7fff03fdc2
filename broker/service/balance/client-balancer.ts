// Balances SDK clients over the brokers of a cluster (protocol.md 1.9).
//
// There is no coordinator. Each broker learns the others' client counts from their heartbeats, and asks its own surplus
// to move. Those counts are stale, and several brokers may pick the same target, so the target has the last word: the
// client connects there first, and is admitted only up to a limit that its broker has set. That connection counts at
// once, as a reservation. The limit is below the old broker's count, so a move narrows the gap and is not reversed.
//
// A target is named by its incarnation, which is random and never stored. A standby or a restored copy may have the
// same cluster id, log id, node name and advertised URL, but cannot have that.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runEvery } from '../../../loglets/ports/ticks.ts'
import { type CancelTimer } from '../../../loglets/ports/timers.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { BalancedClient, type BalanceRequest } from './balanced-client.ts'

export interface BalanceTarget {
  readonly incarnation: string
  readonly url: string
  readonly rack?: string | undefined
  readonly clients: number
}

export interface ClientBalancerOptions {
  readonly clock: Clock
  readonly incarnation: string
  readonly rack: string | undefined
  /** The brokers that clients may move to, including this one if it qualifies. */
  readonly targets: () => readonly BalanceTarget[]
  /** Whether this broker completes requests. Otherwise its clients fail over instead. */
  readonly isServing: () => boolean
}

/** A target, and its count once the planned moves are done. */
type PlannedTarget = BalanceTarget & { planned: number }

const roundMs = 500
const concurrentMovesMax = 64
/** Large counts may differ by this share, so that clients which come and go do not cause moves. */
const tolerance = 0.05

export class ClientBalancer {
  private readonly options: ClientBalancerOptions
  private readonly clients = new Set<BalancedClient>()
  /** Set while there are clients. */
  private cancelRounds: CancelTimer | undefined

  constructor(options: ClientBalancerOptions) {
    this.options = options
  }

  /** The clients of this broker, including reservations. */
  get count(): number {
    return this.clients.size
  }

  /** Registers a connection. `admitted` is for the hello response of a move, and absent if another broker was meant. */
  add(
    request: BalanceRequest,
    push: (frame: Frame) => void,
  ): { readonly client?: BalancedClient; readonly admitted?: boolean } {
    const { clock, incarnation, targets } = this.options
    const { move } = request
    if (move !== undefined) {
      if (move.incarnation !== incarnation) return {}
      const isTarget = targets().some(target => target.incarnation === incarnation)
      if (!isTarget || this.count >= move.clientsMax) return { admitted: false }
    }
    const client = new BalancedClient(request, push, clock)
    this.clients.add(client)
    this.cancelRounds ??= runEvery(clock, roundMs, () => this.runRound(), { unref: true })
    return { client, ...(move && { admitted: true }) }
  }

  remove(client: BalancedClient): void {
    this.clients.delete(client)
    if (this.count > 0) return
    this.cancelRounds?.()
    this.cancelRounds = undefined
  }

  private runRound(): void {
    const { incarnation, rack, isServing } = this.options
    if (!isServing()) return
    // The newest clients move first. Busy ones take turns after the others, which they would otherwise starve.
    const clients = [...this.clients].reverse().sort((a, b) => a.busyAt - b.busyAt)
    const moves = clients.flatMap(({ target }) => target ?? [])
    const targets = this.options
      .targets()
      .filter(target => target.incarnation !== incarnation)
      .map(target => {
        const arriving = moves.filter(each => each === target.incarnation).length
        return { planned: target.clients + arriving, ...target }
      })
    let staying = clients.filter(({ isStaying }) => isStaying).length
    const total = targets.reduce((sum, { planned }) => sum + planned, staying)
    const fairShare = Math.ceil(total / (targets.length + 1))
    // Misplaced clients leave in any case, which may be enough to restore the balance.
    for (const isForBalance of [false, true]) {
      for (const client of clients) {
        if (moves.length >= concurrentMovesMax) return
        const ownRank = client.request.isDiscovered ? discoveredRank : rank(client, rack)
        const target = client.isMovable ? pickTarget(client, targets) : undefined
        if (target === undefined) continue
        if (rank(client, target.rack) > (isForBalance ? ownRank : ownRank - 1)) continue
        const limit = isForBalance
          ? staying - 1 - Math.floor(staying * tolerance)
          : Number.POSITIVE_INFINITY
        if (target.planned >= limit) continue
        target.planned++
        staying--
        moves.push(target.incarnation)
        const clientsMax = Math.min(limit, Math.max(target.planned, fairShare))
        client.requestMove(target.incarnation, target.url, clientsMax)
      }
    }
  }
}

const discoveredRank = 2

/** How well a broker in `rack` suits the client. Lower is better. */
function rank({ request }: BalancedClient, rack: string | undefined): number {
  return request.rack === undefined || request.rack === rack ? 0 : 1
}

/** The target with the best rank, and then the fewest clients. */
function pickTarget(
  client: BalancedClient,
  targets: readonly PlannedTarget[],
): PlannedTarget | undefined {
  const compare = (a: PlannedTarget, b: PlannedTarget): number =>
    rank(client, a.rack) - rank(client, b.rack) || a.planned - b.planned
  let best: PlannedTarget | undefined
  for (const target of targets) {
    const isBetter = best === undefined || compare(target, best) < 0
    if (isBetter && client.mayTry(target.incarnation)) best = target
  }
  return best
}
