// Heartbeats between brokers that share a log (architecture.md 5.1). An idle broker periodically appends a `stamp`
// command, and a session that stays silent for too long is expired through the log. Apply rechecks the condition, so a
// stale expiry has no effect.

import type { Clock } from '../../../loglets/ports/ports.ts'
import type { Command, Decision } from '../state/commands.ts'
import { featureLevel } from '../state/feature-level.ts'
import type { HashSample } from '../state/state-hash.ts'
import type { StateMachine } from '../state/state-machine.ts'

export interface HeartbeatOptions {
  readonly machine: StateMachine
  readonly clock: Clock
  /** This broker's session, once it is open. */
  readonly ownSession: () => number | undefined
  readonly propose: (command: Command) => Promise<Decision>
  /** The latest state hash sample, to send to the other brokers. */
  readonly lastSample: () => HashSample | undefined
  readonly stampEveryMs: number
  /** A session expires after this long without a heartbeat. */
  readonly sessionTimeoutMs: number
  /** Whether the node is disconnected. Its session then expires early, so that others can take over its work. */
  readonly isGone: (node: string) => boolean
  /** Whether the log's storage charges for each write, so that heartbeats are sent only when necessary. */
  readonly isMetered: () => boolean
}

/** Consecutive missed heartbeats after which a disconnected node's session expires. */
const missedHeartbeatsMax = 2

interface Activity {
  readonly next: number
  readonly stamp: number
  readonly seenAt: number
}

/** Returns the function to call every `stampEveryMs`. */
export function createHeartbeat(options: HeartbeatOptions): () => Promise<void> {
  const lastActivity = new Map<number, Activity>()
  let stampedAt = -1
  let sentNote: HashSample | undefined
  return async () => {
    const own = options.ownSession()
    const next = own === undefined ? -1 : (options.machine.sessions.live.get(own)?.next ?? -1)
    // A broker that is appending other entries needs no heartbeat, but still sends its hash sample.
    const note = options.lastSample()
    const isIdle = next === stampedAt
    const isDue = options.isMetered()
      ? isNeeded(options, isIdle || note !== sentNote)
      : isIdle || note !== undefined
    if (isDue)
      await options.propose({
        type: 'stamp',
        level: featureLevel,
        ...(note === undefined ? {} : { note }),
      })
    stampedAt = next
    sentNote = note
    await expireSilent(options, lastActivity)
  }
}

/** Only other brokers need a heartbeat. A disconnected one needs each, because it would expire this session early. */
function isNeeded({ machine, ownSession, isGone }: HeartbeatOptions, isDue: boolean): boolean {
  const others = [...machine.sessions.live.values()].filter(({ id }) => id !== ownSession())
  return others.some(({ node }) => isDue || isGone(node))
}

/** Expires other brokers' sessions that have been silent for too long. */
async function expireSilent(
  options: HeartbeatOptions,
  lastActivity: Map<number, Activity>,
): Promise<void> {
  const { machine, clock, isGone, ownSession, propose, sessionTimeoutMs, stampEveryMs } = options
  const goneMs = Math.min(missedHeartbeatsMax * stampEveryMs, sessionTimeoutMs)
  const now = clock.now()
  for (const id of lastActivity.keys()) if (!machine.sessions.live.has(id)) lastActivity.delete(id)
  for (const { id, next, node, stamp } of machine.sessions.live.values()) {
    if (id === ownSession()) continue
    const seen = lastActivity.get(id)
    if (seen === undefined || seen.next !== next || seen.stamp !== stamp)
      lastActivity.set(id, { next, stamp, seenAt: now })
    else if (now - seen.seenAt >= (isGone(node) ? goneMs : sessionTimeoutMs))
      await propose({ type: 'expire', session: id, next })
  }
}
