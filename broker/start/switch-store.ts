// Connects the switch tracker to the broker's replicated state.

import type { BrokerCore } from '../core/api.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { SwitchStore } from '../core/load/history/switch-tracker.ts'
import { switchVerdictsLevel } from '../core/state/feature-level.ts'

export function switchStoreOf(
  broker: Pick<BrokerCore, 'switchRecords' | 'isReadOnly' | 'levels' | 'isLeader' | 'propose'>,
  logger: Pick<BrokerLogger, 'warn'>,
): SwitchStore {
  // The tracker tries again each second, which is logged once.
  let failedIndex = -1
  return {
    records: () => broker.switchRecords,
    isWritable: () => !broker.isReadOnly && broker.levels.has(switchVerdictsLevel),
    isLeader: () => broker.isLeader,
    write: async record => {
      try {
        await broker.propose({ type: 'recordSwitch', record })
      } catch (err) {
        if (record.index > failedIndex)
          logger.warn({ err, segment: record.index }, 'cannot store the verdict on a switch yet')
        failedIndex = Math.max(failedIndex, record.index)
      }
    },
  }
}
