// The provocations of all finding codes. The type check fails if a code has none.

import type { FindingCode } from '../../../../../broker/core/host/finding-codes.ts'
import { applicationProvocations } from './application-provocations.ts'
import { clockProvocations } from './clock-provocations.ts'
import { clusterProvocations } from './cluster-provocations.ts'
import { logProvocations } from './log-provocations.ts'
import { mirrorProvocations } from './mirror-provocations.ts'
import type { Provocation } from './provocation.ts'
import { restoreProvocations } from './restore-provocations.ts'
import { securityProvocations } from './security-provocations.ts'
import { storageProvocations } from './storage-provocations.ts'

export const provocations: Readonly<Record<FindingCode, Provocation>> = {
  ...applicationProvocations,
  ...clockProvocations,
  ...clusterProvocations,
  ...logProvocations,
  ...mirrorProvocations,
  ...restoreProvocations,
  ...securityProvocations,
  ...storageProvocations,
}
