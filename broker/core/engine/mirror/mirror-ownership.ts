// Decides whether this process may write to a mirror. A copy of a data directory writes to no remote storage of its
// original (loglets/virtual-log/ownership.ts). It may create a mirror of its own, whose chain then names the copy.

import type { Chain } from '../../../../loglets/chain.ts'
import { NotOwnerError } from '../../../../loglets/virtual-log/ownership.ts'
import type { MirrorContext } from './mirror-context.ts'

/** `chain` is the mirror's. @throws {NotOwnerError} */
export function requireMirrorOwnership(
  context: MirrorContext,
  spec: string,
  { mirrorOf }: Chain,
): void {
  const { buckets, directoryCopyId = '', log } = context
  if (log.isCopy && mirrorOf?.directoryCopyIds?.includes(directoryCopyId))
    buckets?.allowWrites(spec)
  else log.requireOwnership(spec)
}

/** Whether the mirror belongs to another data directory, as far as is known without a request. */
export function isForeignMirror({ log, progress }: MirrorContext, spec: string): boolean {
  try {
    log.requireOwnership(spec)
    return false
  } catch (error) {
    if (!(error instanceof NotOwnerError)) throw error
    // Only an owner ships the log.
    return progress.report === undefined
  }
}
