// What health says about the clock.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import { type Finding, finding } from '../../host/health.ts'
import type { ClockGuard } from './clock-guard.ts'

const command = '`logloom log confirm-time`'

/** `canConfirm` is false if this broker would reject that command. */
export function clockFindings(
  guard: ClockGuard,
  clock: Clock,
  canConfirm: boolean,
): readonly Finding[] {
  const { doubtMs, hasTrustedPeer, isDoubted, isLogAhead, now } = guard
  if (!isDoubted) {
    const pause = `retention ignores the downtime before this boot for ${Math.ceil(doubtMs / 60_000)} more min`
    return doubtMs === 0
      ? []
      : [finding('CLOCK_JUMP_WAIT', `${pause}, in case the clock is wrong: ${command} ends that`)]
  }
  const [system, used] = [formatIsoSeconds(clock.wall()), formatIsoSeconds(now)]
  const where = canConfirm ? '' : ' on a writable broker, once all nodes are upgraded'
  const remedy = `correct this machine's clock or, if ${system} is right, run ${command}${where}`
  if (isLogAhead) {
    return [
      finding(
        'CLOCK_BEHIND_LOG',
        `${remedy}: log time is ahead, at ${used}, so expiry and schedules are late`,
      ),
    ]
  }
  const source = hasTrustedPeer
    ? "the other brokers' clocks"
    : 'the time that has elapsed while a broker was running'
  return [finding('CLOCK_OVERRULED', `${remedy}: the broker uses ${used}, based on ${source}`)]
}
