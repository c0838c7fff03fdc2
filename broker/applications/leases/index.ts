// Leases, which rows and locks end with.

import type { Application } from '../../gateway/application.ts'
import { leaseState } from './state/lease-machine.ts'

export const leases: Application = { state: leaseState, start: () => ({}) }
