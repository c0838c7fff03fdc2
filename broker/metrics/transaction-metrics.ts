// Open transaction metrics (docs/reference/metrics.md). They come from replicated state, so only the broker with the
// oldest session exports them.

import type { BrokerCore } from '../core/api.ts'
import { clientTransactionalId } from '../service/write/producer-owner.ts'
import type { Families } from './families.ts'

export function transactionMetrics(families: Families, broker: BrokerCore): void {
  families.scalarGauge('logloom_transactions_open', 'Open transactions', () =>
    broker.isLeader ? broker.transactions.openCount : undefined,
  )
  families.gauge(
    'logloom_transaction_oldest_age_seconds',
    'Age of the oldest open transaction; absent if none is open',
    ['transactional_id'],
    () => {
      const [oldest] = broker.transactions.open()
      if (!broker.isLeader || oldest === undefined) return []
      const age = Math.max(0, broker.now - oldest.startedAt) / 1000
      return [[{ transactional_id: clientTransactionalId(oldest.transactionalId) }, age]]
    },
  )
}
