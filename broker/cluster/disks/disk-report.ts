// What a node tells the others about its disks in each heartbeat. Each node judges its own disks (disk-monitor.ts), so
// all nodes that have its report agree.

import type { MessageValue } from '../../../loglets/ports/net.ts'
import { type DiskCondition, diskConditions } from '../../../wire/responses/links.ts'
import { asList, asMap, asNumber, strings } from '../links/report-fields.ts'

/** The recent load of one directory's disk. */
export type DiskLoad = {
  /** The share of the time with a sync in flight. */
  readonly utilization: number
  /** The mean duration of a sync. */
  readonly syncMs: number
  readonly bytesPerSecond: number
}

export type DiskFault = {
  readonly path: string
  readonly condition: DiskCondition
  /** For a slow disk: how many times as long as the reference its last probe took. */
  readonly slowdown?: number
}

export type DiskReport = {
  /** That of the best directory for new replicas, unless the data directory's is worse. */
  readonly condition: DiskCondition
  /** The directories that are not healthy. */
  readonly faults: readonly DiskFault[]
  /** One for each directory that gets new replicas. */
  readonly loads: readonly DiskLoad[]
  /** Whether it is far enough from full to take over from a node that is. */
  readonly hasSpace: boolean
  /** The unsealed replicas on a faulty disk, if a new replica would go to another directory of the node. */
  readonly misplacedReplicas: readonly string[]
}

export function parseDiskReport(value: MessageValue): DiskReport {
  const { condition, faults, loads, hasSpace, misplacedReplicas } = asMap(value)
  return {
    condition: parseCondition(condition),
    faults: asList(faults).flatMap(parseFault),
    loads: asList(loads).map(parseLoad),
    hasSpace: hasSpace === true,
    misplacedReplicas: strings(misplacedReplicas),
  }
}

function parseCondition(value: MessageValue | undefined): DiskCondition {
  return diskConditions.find(each => each === value) ?? 'healthy'
}

function parseFault(value: MessageValue): readonly DiskFault[] {
  const { path, condition, slowdown } = asMap(value)
  if (typeof path !== 'string') return []
  return [
    {
      path,
      condition: parseCondition(condition),
      ...(typeof slowdown === 'number' && { slowdown }),
    },
  ]
}

function parseLoad(value: MessageValue): DiskLoad {
  const { utilization, syncMs, bytesPerSecond } = asMap(value)
  return {
    utilization: asNumber(utilization),
    syncMs: asNumber(syncMs),
    bytesPerSecond: asNumber(bytesPerSecond),
  }
}
