// Metrics of the log's mirror. Each broker exports them, and they are absent without a mirror.

import type { BrokerCore } from '../core/api.ts'
import type { MirrorDescription } from '../core/engine/mirror/mirror-status.ts'
import type { Families } from './families.ts'

const states: readonly MirrorDescription['state'][] = [
  'connecting',
  'seeding',
  'asynchronous',
  'synchronous',
  'paused',
  'diverged',
]

export function mirrorMetrics(
  families: Families,
  broker: Pick<BrokerCore, 'describeMirror'>,
): void {
  const gauge = (name: string, help: string, value: (mirror: MirrorDescription) => number): void =>
    families.scalarGauge(name, help, () => {
      const mirror = broker.describeMirror()
      return mirror === undefined ? undefined : value(mirror)
    })
  gauge(
    'logloom_mirror_lag_seconds',
    'Age of the oldest write not yet copied to the mirror',
    ({ lagMs }) => lagMs / 1000,
  )
  gauge(
    'logloom_mirror_lag_bytes',
    'Log bytes not yet copied to the mirror',
    ({ lagBytes }) => lagBytes,
  )
  gauge('logloom_mirror_failing', '1 while the mirror cannot be written', ({ problem }) =>
    Number(problem !== undefined),
  )
  families.gauge(
    'logloom_mirror_state',
    "1 for the mirror's current state, otherwise 0",
    ['state', 'acks'],
    function* () {
      const mirror = broker.describeMirror()
      if (mirror === undefined) return
      for (const state of states)
        yield [{ state, acks: mirror.acks }, Number(state === mirror.state)]
    },
  )
}
