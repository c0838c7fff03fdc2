// Handles a broker's request to move to another one, for balance (protocol.md 1.9).
//
//   old link   ── move ─────────────── ping ── leave ── last responses ── closed
//   new link        └─ hello, admitted ─ ping ────────────────────────────── arrive ── new requests
//
// The old link serves until the new one is open, and the new one gets no request until the old one has answered its
// last. So nothing is sent twice or overtaken, unless the pause reaches its limit: the client then drops the old link
// and resends, as in a failover. This file is loaded on demand, and must import only types.

import type { Frame } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import type { Link } from './link.ts'

export interface MoveContext {
  /** See `Connection`. */
  readonly connection: {
    readonly clock: ClientClock
    readonly link: Link | undefined
    readonly pins: number
    readonly requestTimeoutMs: number
    readonly hasPipes: boolean
    readonly expiries: ReadonlySet<{ readonly timeoutMs: number }>
    readonly mayDuplicate: boolean
    moving: Promise<Link | undefined> | undefined
  }
  /** The URLs that the client was given. */
  readonly urls: readonly string[]
  /** Opens a link whose hello repeats the push. */
  readonly open: (url: string) => Promise<Link>
}

type StayReason = 'unreachable' | 'refused' | 'slow' | 'busy'

/** The new broker may take twice as long to respond as the old one, plus this much. */
const latencySlackMs = 25
/** A shorter session or lock could expire during a move. Pipes count as having this timeout. */
const expiryMsMin = 2000
/** A ping that takes longer is queued behind writes. */
const congestedMs = 1000

/** Moves away from `link`, or tells its broker why not. */
export async function move(link: Link, push: Frame, context: MoveContext): Promise<void> {
  const { connection } = context
  const { clock } = connection
  const token = link.tokenRefresh?.token
  const isBusy = (): boolean =>
    connection.pins > 0 ||
    connection.link !== link ||
    link.tokenRefresh?.token !== token ||
    Number(push['writeMs']) >= (limitsOf(context).latencyMsMax ?? Number.POSITIVE_INFINITY)
  const stay = (reason: StayReason, unused?: Link): void => {
    unused?.channel.close()
    link.channel.send({ op: 'stay', reason })
  }

  if (isBusy()) return stay('busy')
  const next = await findTarget(link, String(push['url']), context)
  if (next === undefined) return stay('unreachable')
  if (!next.admitted) return stay('refused', next)
  const waitMs = limitsOf(context).latencyMsMax ?? congestedMs
  const [oldMs, newMs] = await Promise.all([
    ping(link, waitMs, clock),
    ping(next, 2 * waitMs, clock),
  ])
  if (isBusy() || !canReplace(next, link)) return stay('busy', next)
  const { pauseMsMax, latencyMsMax = Number.POSITIVE_INFINITY } = limitsOf(context)
  if (oldMs > latencyMsMax || newMs > 2 * Math.min(oldMs, waitMs) + latencySlackMs)
    return stay('slow', next)
  const cancel = clock.schedule(pauseMsMax, () => link.channel.abandon('the move took too long'))
  connection.moving = link.channel.closed.then(() => {
    cancel()
    link.tokenRefresh?.stop(true)
    return arrive(next, link)
  })
  link.draining = true
  // Work that already has the link sends its requests in a microtask, and those must precede `leave`.
  clock.schedule(0, () => link.channel.send({ op: 'leave' }))
}

/**
 * How long new requests may wait, and how fast the old broker must be for a move to begin. A client that risks nothing
 * moves at any latency, because a saturated broker is the one that most needs to lose clients.
 */
function limitsOf({ connection }: MoveContext): {
  readonly pauseMsMax: number
  readonly latencyMsMax?: number
} {
  const { expiries, hasPipes, mayDuplicate, requestTimeoutMs } = connection
  let expiryMs = hasPipes ? expiryMsMin : Number.POSITIVE_INFINITY
  for (const { timeoutMs } of expiries) expiryMs = Math.min(expiryMs, timeoutMs)
  const pauseMsMax = expiryMs < expiryMsMin ? 0 : Math.min(expiryMs / 4, requestTimeoutMs / 2)
  const isAtRisk = mayDuplicate || Number.isFinite(expiryMs)
  return { pauseMsMax, ...(isAtRisk && { latencyMsMax: pauseMsMax / 2 }) }
}

/** The round-trip time, or infinity without a pong. It has its own timer, since congestion extends a request's. */
function ping({ channel }: Link, timeoutMs: number, clock: ClientClock): Promise<number> {
  const sentMs = clock.nowMs()
  return new Promise(resolve => {
    const fail = (): void => resolve(Number.POSITIVE_INFINITY)
    const cancel = clock.schedule(timeoutMs, fail)
    void channel
      .request('ping')
      .then(() => resolve(clock.nowMs() - sentMs), fail)
      .finally(cancel)
  })
}

/** Connects to the target through one of the given URLs, which need not be the advertised one. */
async function findTarget(
  link: Link,
  advertised: string,
  { urls, open }: MoveContext,
): Promise<Link | undefined> {
  let found: Link | undefined
  const check = async (url: string): Promise<void> => {
    const candidate = await open(url)
    if (candidate.admitted !== undefined) found ??= candidate
    if (candidate === found) return
    candidate.channel.close()
    throw new Error(`${url} is not the target`)
  }
  const others = [...new Set(urls)].filter(url => url !== link.url)
  const unknown = others.filter(url => url !== advertised && !link.brokers.includes(url))
  for (const candidates of [others.filter(url => url === advertised), unknown]) {
    // A URL may be down, or belong to another cluster that rejects the token. The client then reports `unreachable`.
    if (found === undefined) await Promise.allSettled([Promise.any(candidates.map(check))])
  }
  return found
}

function canReplace({ channel, draining }: Link, old: Link): boolean {
  return !channel.isClosed && !draining && channel.timeline === old.channel.timeline
}

/** Passes on what the old link has seen, so that the new broker can report its loss (protocol.md 1.8). */
function arrive(next: Link, old: Link): Link | undefined {
  const { channel } = next
  if (!canReplace(next, old)) {
    channel.close()
    return undefined
  }
  channel.seen = Math.max(channel.seen, old.channel.seen)
  channel.send({ op: 'arrive', seen: channel.seen })
  return next
}
