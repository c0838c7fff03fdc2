// Metrics of the history window, for the log and for its mirror.

import type { HistoryWindow } from '../../wire/responses/history.ts'
import type { BrokerCore } from '../core/api.ts'
import type { Families } from './families.ts'

export function historyMetrics(
  families: Families,
  broker: Pick<BrokerCore, 'undo' | 'now' | 'isLeader'>,
): void {
  const gauge = (
    name: string,
    help: string,
    value: (window: HistoryWindow) => number | undefined,
  ): void =>
    families.gauge(name, help, ['place'], function* () {
      const { mirror, ...log } = broker.undo.describe()
      for (const [place, window] of Object.entries({ log, mirror })) {
        const sample = window && value(window)
        if (sample !== undefined) yield [{ place }, sample]
      }
    })
  gauge(
    'logloom_history_window_seconds',
    'Length of the history window',
    ({ windowMs }) => windowMs / 1000,
  )
  gauge(
    'logloom_history_restorable_seconds',
    'Age of the oldest moment from which on everything can be restored',
    ({ oldest }) => (oldest === undefined ? 0 : Math.max(0, broker.now - oldest.time) / 1000),
  )
  gauge(
    'logloom_history_bytes',
    'Log bytes that only the history window keeps',
    // Only the maintenance leader searches for the oldest live data.
    ({ bytes }) => (broker.isLeader ? bytes : undefined),
  )
  gauge(
    'logloom_history_limit_bytes',
    'Log bytes that the default history window may keep; absent once a window is chosen',
    ({ bytesMax }) => bytesMax,
  )
}
