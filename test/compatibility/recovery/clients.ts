// All clients of the recovery test. A new application or public operation adds one, or extends one.

import { canary } from './clients/canary.ts'
import type { RecoveryClient } from './types.ts'

export const clients: readonly RecoveryClient[] = [canary]
