// When the applications' background expiry must stop because the time is not verified.

import type { ClockGuard } from './clock-guard.ts'

/**
 * Whether the time is in doubt without a recorded jump forward. After such a jump, the gap tells which data may still
 * expire. Without one, nothing may expire by age, and apply does not know that.
 */
export function isExpiryPaused(broker: {
  readonly clockGuard: ClockGuard
  readonly doubtMs: number
}): boolean {
  return broker.doubtMs > 0 && broker.clockGuard.wait.kind !== 'ahead'
}
