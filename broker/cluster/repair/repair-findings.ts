// The health findings about replicas that are not in sync, and about their repair. Pure.

import { covers } from '../../../loglets/ranges.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import type { LeafSurvey, ReplicaSurvey } from './inventories.ts'
import type { LeafPlan } from './repair-plan.ts'

/** A replica that is not in sync although its server is up. */
export interface LaggingReplica extends ReplicaSurvey {
  readonly leaf: LeafSurvey
}

export interface RepairProgress {
  /** Segments with a replica to repair, add or drop. */
  readonly segments: number
  /** An estimate of what is left to copy. */
  readonly bytes: number
  /** Why some of it cannot be done now, starting with the remedy. */
  readonly blocker: string | undefined
}

export function summarizePlans(plans: readonly LeafPlan[]): RepairProgress {
  return {
    segments: new Set(plans.map(({ leaf }) => leaf.segment.index)).size,
    bytes: plans.reduce((sum, { bytes }) => sum + bytes, 0),
    blocker: plans.find(({ blocker }) => blocker !== undefined)?.blocker,
  }
}

export function repairFindings(
  lagging: readonly LaggingReplica[],
  { segments, bytes, blocker }: RepairProgress,
): readonly Finding[] {
  const findings: Finding[] = []
  const left = `${formatBytes(bytes)} left to copy in ${pluralize(segments, 'segment')}`
  if (blocker !== undefined)
    findings.push(finding('UNDER_REPLICATED', `${blocker}; the repair has ${left}`))
  else if (segments > 0)
    findings.push(finding('REPAIR_RUNNING', `replicas are being repaired: ${left}`))
  const failed = lagging.find(({ status }) => status?.condition === 'failed')
  if (failed !== undefined) {
    const { server, leaf, status } = failed
    const problem = `its replica of segment ${leaf.segment.index} cannot be opened: ${status?.problem}`
    findings.push(finding('REPLICA_DAMAGED', `check the disks of node ${server.node}: ${problem}`))
  }
  const report = (replicas: readonly LaggingReplica[], problem: string): void => {
    if (replicas.length === 0) return
    const nodes = [...new Set(replicas.map(({ server }) => server.node))].sort().join(', ')
    const subject = `${pluralize(replicas.length, 'replica')} on ${nodes} ${replicas.length === 1 ? 'is' : 'are'}`
    const first = replicas[0]?.leaf.segment.index
    findings.push(
      finding(
        'UNDER_REPLICATED',
        `do not stop another node yet: ${subject} ${problem} (first: segment ${first})`,
      ),
    )
  }
  report(lagging.filter(lacksEntries), 'missing entries')
  report(
    lagging.filter(replica => !lacksEntries(replica)),
    'not checked yet',
  )
  return findings
}

/** False if the replica is complete, or if that is unknown. */
function lacksEntries({ status, leaf }: LaggingReplica): boolean {
  return (
    status !== undefined && status.condition !== 'checking' && !covers(status.held, leaf.required)
  )
}
