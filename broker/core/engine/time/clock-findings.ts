// What health says about the clock.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import { type Finding, finding } from '../../host/health.ts'
import { deletionWaitMs, scheduleWaitMs } from '../../state/time/clock-wait.ts'
import type { ClockGuard } from './clock-guard.ts'

/** `canConfirm` is false if this broker would reject that command. */
export function clockFindings(
  guard: ClockGuard,
  clock: Clock,
  canConfirm: boolean,
): readonly Finding[] {
  const { isLogAhead, now, status } = guard
  const [system, used] = [formatIsoSeconds(clock.wall()), formatIsoSeconds(now)]
  const where = canConfirm ? '' : ' on a writable broker'
  const confirm = `run \`logloom log confirm-time\`${where}`
  const remedy = `correct this machine's clock or, if ${system} is right, ${confirm}`
  if (status.kind === 'overruled') {
    const text = `correct this machine's clock, which shows ${system}: the broker uses ${used}, like the other brokers`
    return [finding('CLOCK_OVERRULED', text)]
  }
  if (status.kind === 'undecided') {
    const cause = 'until a majority of the nodes is up with clocks that agree'
    return [finding('CLOCK_UNDECIDED', `${remedy}: the broker uses ${used} ${cause}`)]
  }
  if (isLogAhead && status.kind === 'following' && now - clock.wall() > guard.toleranceMs) {
    return [
      finding('CLOCK_BEHIND_LOG', `${remedy}: log time is ahead, at ${used}, so expiry is late`),
    ]
  }
  const wait = describeWait(guard)
  if (wait === undefined) return []
  const text = `check that the clock is right, at ${system}: ${wait}; to delete the expired data now, ${confirm}`
  return [finding('CLOCK_JUMP_WAIT', text)]
}

function describeWait(guard: ClockGuard): string | undefined {
  const { downtime, isLogAhead, now, scheduleWait, status, wait } = guard
  if (status.kind === 'jumped') return `it has jumped from ${formatIsoSeconds(now)}`
  if (isLogAhead) return `log time is ahead, at ${formatIsoSeconds(now)}, and runs at half speed`
  const schedules =
    scheduleWait.kind === 'none'
      ? ''
      : `, and older schedules wait until ${formatIsoSeconds(scheduleWait.since + scheduleWaitMs)}`
  if (wait.kind === 'behind') {
    const [from, until] = [now + wait.ms, wait.since + deletionWaitMs].map(each =>
      formatIsoSeconds(each),
    )
    return `without its jump back it would be ${from}, so older TTLs are kept until ${until}${schedules}`
  }
  if (downtime === undefined) return undefined
  const [from, until] = [now - downtime.ms, downtime.until].map(each => formatIsoSeconds(each))
  return `without downtime or a jump it would be ${from}, so deletion by age waits until ${until}${schedules}`
}
