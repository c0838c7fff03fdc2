// Validates `tierTo` at startup. Reachability is checked later, because a broker can run without tiered storage.

import { LogletSpecError, type Scope } from '../../../../loglets/contract.ts'
import type { LogletRegistry } from '../../../../loglets/registry.ts'
import { invalidConfig } from '../../config/setting-value.ts'

/** @throws INVALID_CONFIG if this log's segments cannot be tiered to `tierTo` */
export function checkTierTarget(registry: LogletRegistry, tierTo: string, scope: Scope): void {
  if (tierTo === '') return
  try {
    registry.validate(tierTo, scope)
  } catch (error) {
    if (!(error instanceof LogletSpecError)) throw error
    throw invalidConfig(
      `tierTo: ${error.message}`,
      'tierTo',
      'use the spec of a storage backend; see docs/operate/backends.md',
    )
  }
  if (registry.volatile(tierTo))
    throw invalidConfig(
      `tierTo: ${tierTo} does not survive a restart`,
      'tierTo',
      'use durable storage',
    )
}
