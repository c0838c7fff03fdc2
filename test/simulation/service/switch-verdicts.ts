// Stores two verdicts on one switch, as two successive leaders may. The first must stay.

import type { BrokerCore } from '../../../broker/core/api.ts'
import { unmeasured } from '../../../broker/core/load/history/compare.ts'
import { notMeasurable } from '../../../broker/core/load/history/judge.ts'
import { switchVerdictsLevel } from '../../../broker/core/state/feature-level.ts'
import { checkEqual } from './checks.ts'

export async function recordVerdicts(
  broker: Pick<BrokerCore, 'levels' | 'propose' | 'switchRecords'>,
  { index, spec }: { readonly index: number; readonly spec: string },
): Promise<void> {
  if (!broker.levels.has(switchVerdictsLevel)) return
  for (const reason of ['first', 'second']) {
    const result = { ...unmeasured(), verdict: notMeasurable(reason) }
    const record = { index, at: index, from: spec, to: spec, result }
    await broker.propose({ type: 'recordSwitch', record })
  }
  const stored = broker.switchRecords.find(record => record.index === index)
  checkEqual('the verdict that stays', stored?.result?.verdict.reason, 'first')
}
