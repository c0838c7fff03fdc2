// A node shares a cluster only with the previous release and later ones (UPGRADING.md).

import type { NodeId } from '../../loglets/ports/net.ts'
import { LogloomError } from '../../wire/errors.ts'
import { isVersionBefore } from '../../wire/text/version.ts'
import { previousRelease } from '../core/host/release-level.ts'

export function isOldRelease(version: string): boolean {
  return isVersionBefore(version, previousRelease)
}

/** The error of a start that has found such nodes running. */
export function oldNodesError(running: readonly NodeId[]): LogloomError {
  const nodes = running.toSorted()
  return new LogloomError(
    'UNSUPPORTED_VERSION',
    `a release before ${previousRelease} is running on ${nodes.join(', ')}, and cannot share a cluster with this ` +
      'one; nothing was changed',
    { limit: previousRelease, nodes },
    {
      hint: `upgrade each node to ${previousRelease} first, or stop all nodes and start them with this release`,
    },
  )
}
