// Limits how fast and how many records of a topic a share group acquires, across all its members.
//
// The rate has a sliding window, because a token bucket would allow twice the rate in the first period. Deliveries that
// are close in time share one entry with the latest of their times, so the window has a bounded size.

import type { RateWindow, ShareGroup } from './share-group.ts'

export interface DeliveryLimit {
  /** The deliveries per `perMs`, or Infinity. */
  readonly rate: number
  readonly perMs: number
  /** The locked records, or Infinity. */
  readonly concurrency: number
}

export interface Allowance {
  /** How many records the group may acquire now. */
  readonly records: number
  /** When the rate allows more. Infinity if it is not the reason to wait. */
  readonly nextAt: number
}

const entriesPerWindow = 64

export function findAllowance(
  group: ShareGroup,
  topicId: number,
  { rate, perMs, concurrency }: DeliveryLimit,
  now: number,
): Allowance {
  const window = currentWindow(group, topicId, perMs, now)
  const byRate = window.reduce((left, [, count]) => left - count, rate)
  let byLocks = concurrency
  for (const partition of group.partitions.values()) {
    if (partition.topicId === topicId) byLocks -= partition.held
  }
  const [oldest = Infinity] = window[0] ?? []
  return {
    records: Math.max(0, Math.min(byRate, byLocks)),
    nextAt: byRate > 0 ? Infinity : oldest + perMs,
  }
}

export function countDeliveries(
  group: ShareGroup,
  topicId: number,
  { rate, perMs }: DeliveryLimit,
  now: number,
  count: number,
): void {
  if (rate === Infinity || count === 0) return
  const window = currentWindow(group, topicId, perMs, now)
  const [lastTime, lastCount] = window.at(-1) ?? [now, 0]
  // The brokers' clocks differ, and the window must stay in order.
  const time = Math.max(now, lastTime)
  const entryAt = (ms: number): number => Math.floor((ms * entriesPerWindow) / perMs)
  const isMerged = entryAt(time) === entryAt(lastTime)
  group.rateWindows ??= new Map()
  group.rateWindows.set(
    topicId,
    isMerged ? [...window.slice(0, -1), [time, lastCount + count]] : [...window, [time, count]],
  )
}

/** Follows a correction of log time. */
export function shiftRateWindows({ rateWindows }: ShareGroup, ms: number): void {
  rateWindows?.forEach((window, topicId) => {
    rateWindows.set(
      topicId,
      window.map(([time, count]) => [time + ms, count]),
    )
  })
}

function currentWindow(group: ShareGroup, topicId: number, perMs: number, now: number): RateWindow {
  return group.rateWindows?.get(topicId)?.filter(([time]) => time + perMs > now) ?? []
}
