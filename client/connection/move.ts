// Handles a broker's request to move to another one, for balance (protocol.md 1.9).
//
//   old link   ── move ─────────────── ping ── leave ── last responses ── closed
//   new link        └─ hello, admitted ─ ping ────────────────────────────── arrive ── new requests
//
// The old link serves until the new one is open, and the new one gets no request until the old one has answered its
// last. So nothing is sent twice or overtaken. This file is loaded on demand, and must import only types.

import type { Frame } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import type { Link } from './link.ts'

export interface MoveContext {
  /** See `Connection`. */
  readonly connection: {
    readonly clock: ClientClock
    readonly link: Link | undefined
    readonly pins: number
    moving: Promise<Link | undefined> | undefined
  }
  /** The URLs that the client was given. */
  readonly urls: readonly string[]
  /** Opens a link whose hello repeats the push. */
  readonly open: (url: string) => Promise<Link>
  /** Starts no more work on the old link. */
  readonly drain: () => void
}

type StayReason = 'unreachable' | 'refused' | 'slow' | 'busy'

/** The new broker may take twice as long to respond as the old one, plus this much. */
const latencySlackMs = 25

/** Moves away from `link`, or tells its broker why not. */
export async function move(link: Link, push: Frame, context: MoveContext): Promise<void> {
  const { connection } = context
  const token = link.tokenRefresh?.token
  const isBusy = (): boolean =>
    connection.pins > 0 || connection.link !== link || link.tokenRefresh?.token !== token
  const stay = (reason: StayReason, unused?: Link): void => {
    unused?.channel.close()
    link.channel.send({ op: 'stay', reason })
  }
  const ping = ({ channel }: Link): Promise<number | undefined> => {
    const sentMs = connection.clock.nowMs()
    return channel.request('ping', {}, { timeoutMs: Number(push['timeoutMs']) }).then(
      () => connection.clock.nowMs() - sentMs,
      () => undefined,
    )
  }

  if (isBusy()) return stay('busy')
  const next = await findTarget(link, String(push['url']), context)
  if (next === undefined) return stay('unreachable')
  if (!next.admitted) return stay('refused', next)
  const [oldMs, newMs] = await Promise.all([ping(link), ping(next)])
  if (oldMs === undefined || newMs === undefined || newMs > 2 * oldMs + latencySlackMs)
    return stay('slow', next)
  if (isBusy() || !canReplace(next, link)) return stay('busy', next)
  connection.moving = link.channel.closed.then(() => arrive(next, link))
  context.drain()
  link.tokenRefresh?.stop(true)
  // Work that already has the link sends its requests in a microtask, and those must precede `leave`.
  connection.clock.schedule(0, () => link.channel.send({ op: 'leave' }))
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
