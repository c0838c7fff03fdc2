// When a stream expires. A stream with a TTL expires between `ttlMs` and `ttlMs + slack` after its last use, so that a
// busy one needs a new deadline only once per slack.

import { type ClockWait, deletionWaitMs } from '../../../core/state/time/clock-wait.ts'
import {
  clockLeadMsMax,
  hasMovedTimes,
  isStep,
  type TimeCorrection,
} from '../../../core/state/time/corrections.ts'
import { numberOf } from '../../../core/state/topics/topic-policy.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import { streamKeys, streamStateOf } from './stream-topics.ts'

/** How long a stream waits for its initial content, in case its broker fails in between. */
const creatingMs = 30_000
const slackMsMax = 60_000

/** The time at which a command counts as applied. A wrong clock can shorten a TTL by `clockLeadMsMax` at most. */
export function timeOf(now: number, logTime: number): number {
  return Math.floor(Math.min(Math.max(now, logTime), logTime + clockLeadMsMax))
}

/** Infinity for a stream that does not expire when it is idle. */
export function ttlMsOf(topic: TopicState): number {
  return numberOf(topic, streamKeys.ttlMs, Number.POSITIVE_INFINITY)
}

/** The deadline of a stream that is used at `time`; null if it never expires. */
export function deadlineOf(topic: TopicState, time: number): number | null {
  if (streamStateOf(topic) === 'creating') return time + creatingMs
  const ttlMs = ttlMsOf(topic)
  const idleAt = time + ttlMs + Math.min(Math.ceil(ttlMs / 8), slackMsMax)
  const deadline = Math.min(idleAt, numberOf(topic, streamKeys.expiresAt, Infinity))
  return Number.isFinite(deadline) ? deadline : null
}

/** The time until which using the stream does not change its deadline. */
export function extendsAfter(topic: TopicState, deadline: number | null): number {
  const ttlMs = ttlMsOf(topic)
  return deadline === null || !Number.isFinite(ttlMs) ? Infinity : deadline - ttlMs
}

/** Whether the deadline may come from a use at a time that the correction has shown to be wrong. */
export function mayHaveWrongTime(
  topic: TopicState,
  deadline: number | null,
  correction: TimeCorrection,
): boolean {
  const { after, from, to } = correction
  if (!isStep(correction)) return false
  if (hasMovedTimes(correction)) return extendsAfter(topic, deadline) > (to < from ? to : after)
  return (deadline ?? 0) > (deadlineOf(topic, after) ?? 0)
}

/** When a stream from before a jump of the clock may be deleted; null if that is at its deadline. */
export function findHoldEnd(deadline: number | null, wait: ClockWait): number | null {
  if (deadline === null || wait.kind !== 'ahead') return null
  const end = Math.min(deadline + wait.ms, wait.since + deletionWaitMs)
  return end > deadline ? end : null
}
