// The token by which a client remembers its timeline (protocol.md 1.8), and its comparison with this log.
//
//   log id . id . start  [ . id . end ] …      in base 36: the client's timeline, then some earlier ones
//
// The earlier timelines are 1, 2, 4, 8 … back, so a token stays short and still reaches an old copy.

import type { History, Timeline } from './history.ts'

export interface TimelineToken {
  readonly logId: number
  readonly id: number
  readonly start: number
  /** Newest first. */
  readonly ancestors: readonly { readonly id: number; readonly end: number }[]
}

/** Where a client's history leaves this log's. Both positions are infinite if it is on the current timeline. */
export interface Fork {
  /** The histories are equal below this position. */
  readonly sharedBelow: number
  /** This log has none of the client's entries from this position on. */
  readonly absentFrom: number
}

const tokenPattern = /^[0-9a-z]{1,11}(?:\.[0-9a-z]{1,11}\.[0-9a-z]{1,11}){1,16}$/

/** Undefined before the first timeline. `depthMax` bounds how far back the token reaches. */
export function formatTimelineToken(
  { logId, timelines }: History,
  depthMax = Number.POSITIVE_INFINITY,
): string | undefined {
  const current = timelines.at(-1)
  if (current === undefined) return undefined
  const numbers = [logId, current.id, current.start]
  const oldest = Math.min(depthMax, timelines.length - 1)
  for (let step = 1; step < 2 * oldest; step *= 2) {
    const back = Math.min(step, oldest)
    numbers.push((timelines.at(-back - 1) as Timeline).id, (timelines.at(-back) as Timeline).start)
  }
  return numbers.map(number => number.toString(36)).join('.')
}

/** Undefined if the text is not a token. */
export function parseTimelineToken(text: string): TimelineToken | undefined {
  if (!tokenPattern.test(text)) return undefined
  const numbers = text.split('.').map(digits => Number.parseInt(digits, 36))
  if (!numbers.every(Number.isSafeInteger)) return undefined
  const [logId = 0, id = 0, start = 0, ...rest] = numbers
  const ancestors = rest.flatMap((each, i) =>
    i % 2 === 0 ? { id: each, end: rest[i + 1] ?? 0 } : [],
  )
  return { logId, id, start, ancestors }
}

/** The token MUST be from this log, and the state MUST be up to date or have applied the token's `start`. */
export function findFork({ timelines }: History, token: TimelineToken): Fork {
  const findEnd = (id: number): number | undefined => {
    const at = timelines.findLastIndex(timeline => timeline.id === id)
    return at < 0 ? undefined : (timelines[at + 1]?.start ?? Number.POSITIVE_INFINITY)
  }
  const end = findEnd(token.id)
  if (end !== undefined) return { sharedBelow: end, absentFrom: end }
  // The client's timeline is older than those that are kept.
  const keptFrom = timelines[0]?.start ?? 0
  if (token.start < keptFrom) return { sharedBelow: keptFrom, absentFrom: keptFrom }
  const shared = token.ancestors.map(each => Math.min(each.end, findEnd(each.id) ?? 0))
  return { sharedBelow: Math.max(0, ...shared), absentFrom: token.start }
}
