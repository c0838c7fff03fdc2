// How many log servers a spec with `on=LABEL` needs before an operator may choose it, or take one of them away.
// A failover is not checked: it continues on a majority of the replicas.

import { defaultReplicasMin } from '../../loglets/native/placement.ts'
import { describeLabel, labelOf, matchesLabel } from '../../loglets/native/topology.ts'
import { serversOf } from '../../loglets/registry.ts'
import { leafOf, leavesOf, parseSpec } from '../../loglets/spec.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { NodeDescription } from './roster.ts'

/** `staying` are the nodes that are up and not draining. `spec` is a valid `native` one. @throws TOO_FEW_NODES */
export function requireLabeledServers(spec: string, staying: readonly NodeDescription[]): void {
  const label = labelOf(spec)
  if (label === undefined) return
  const parsed = parseSpec(spec)
  const replicas = Number(leafOf(parsed).options.replicas ?? defaultReplicasMin)
  const limit = replicas * (serversOf(parsed) === 'disjoint' ? leavesOf(parsed) : 1)
  const nodes = staying
    .filter(member => member.store !== undefined && matchesLabel(member, label))
    .map(({ node }) => node)
    .sort()
  if (nodes.length >= limit) return
  throw new LogloomError(
    'TOO_FEW_NODES',
    `${spec} needs ${pluralize(limit, 'log server')}${describeLabel(label)}, ` +
      `but would have ${nodes.length}${nodes.length > 0 ? ` (${nodes.join(', ')})` : ''}`,
    { limit, actual: nodes.length },
    { hint: `start or add log servers with --label ${label}, or switch the log to another spec` },
  )
}
