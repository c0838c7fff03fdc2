// Chooses the broker that coordinates a Kafka group, by rendezvous hashing over the live sessions. Brokers that have
// applied the same entries agree without an extra log entry. When a broker joins or leaves, only its own groups move.
//
// A term lasts until a session opens or closes. A coordinator's proposals carry the term, and have no effect in a later
// one.

import type { Session, Sessions } from './sessions.ts'

export interface Coordinator {
  readonly session: Session
  readonly term: number
}

export function coordinatorOf(sessions: Sessions, name: string): Coordinator | undefined {
  let best: Session | undefined
  let bestWeight = -1
  for (const session of sessions.live.values()) {
    const weight = weightOf(session.node, name)
    // Ties are broken by node name, which is unique among live sessions.
    if (
      weight < bestWeight ||
      (weight === bestWeight && best !== undefined && best.node < session.node)
    )
      continue
    best = session
    bestWeight = weight
  }
  return best === undefined ? undefined : { session: best, term: sessions.term }
}

/** FNV-1a over node and name, with a final mix that spreads names differing only in their last character. */
function weightOf(node: string, name: string): number {
  let hash = 0x811c9dc5
  for (const text of [node, '/', name])
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
