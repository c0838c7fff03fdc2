// Disconnects clients during a graceful shutdown (docs/operate/deploy.md). Disconnects are staggered to avoid a
// thundering herd on the other brokers.
//
//   0 ──── goaway, in random order ──── spread ───────── drainMs ── grace
//          each is closed once it is idle                 all are closed
//
// The spread grows with the number of connections, up to `drainSpreadMs` and half of `drainMs`. Clients that have not
// been notified yet are served as usual.

import type { Clock, Random } from '../../loglets/ports/ports.ts'
import { closeCode } from './connection.ts'

const pollMs = 5
/** Minimum time for clients to read the close frame. */
const closeGraceMs = 200
/** Spread per connection: a rate at which other brokers can easily accept clients. */
const perConnectionMs = 4

export interface Drainable {
  readonly closed: boolean
  readonly idle: boolean
  goAway(): void
  close(code: number, reason: string): void
  terminate(): void
}

/** How long it takes to notify `count` connections, in ms. */
export function spreadOf(count: number, drainSpreadMs: number, drainMs: number): number {
  return Math.min(drainSpreadMs, drainMs / 2, count <= 1 ? 0 : count * perConnectionMs)
}

/**
 * Resolves when all sockets have closed, or shortly after `ms`. `connections` is a live collection: the caller removes
 * connections as their sockets close.
 */
export async function drainConnections(
  connections: ReadonlySet<Drainable>,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  drainSpreadMs: number,
  ms: number,
): Promise<void> {
  const start = clock.now()
  const deadline = start + ms
  const pending = shuffled([...connections], random)
  const count = pending.length
  const spreadMs = spreadOf(count, drainSpreadMs, ms)
  const notified = new Set<Drainable>()
  const notify = (connection: Drainable): void => {
    connection.goAway()
    notified.add(connection)
  }
  for (;;) {
    const now = clock.now()
    const progress = spreadMs === 0 ? 1 : Math.min(1, (now - start) / spreadMs)
    const due = Math.ceil(progress * count) - (count - pending.length)
    for (const each of pending.splice(0, due)) notify(each)
    // Include connections that were accepted just before the port was closed.
    if (progress === 1) for (const each of connections) if (!notified.has(each)) notify(each)
    if (closeIdle(notified, now >= deadline) === 0 && progress === 1) break
    await clock.sleep(pollMs)
  }
  // Let clients read their last responses and the close code before their sockets are destroyed.
  const closeDeadline = Math.max(deadline, clock.now() + closeGraceMs)
  while (connections.size > 0 && clock.now() < closeDeadline) await clock.sleep(pollMs)
  for (const connection of connections) connection.terminate()
}

/** Closes the idle connections, or all of them if `force` is set. @returns the number still open */
function closeIdle(notified: ReadonlySet<Drainable>, force: boolean): number {
  let open = 0
  for (const connection of notified) {
    if (connection.closed) continue
    if (connection.idle || force)
      connection.close(closeCode.goingAway, 'the broker is shutting down')
    else open++
  }
  return open
}

function shuffled<T>(items: T[], random: Random): T[] {
  for (let i = items.length - 1; i > 0; i--) {
    const j = Math.floor(random.next() * (i + 1))
    ;[items[i], items[j]] = [items[j] as T, items[i] as T]
  }
  return items
}
