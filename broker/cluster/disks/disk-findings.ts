// Tells the operator which disk is at fault, and whether the log still depends on it (docs/reference/faults.md).
// A hung or offline directory has its finding from log-dir-status.ts.

import type { Segment } from '../../../loglets/chain.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import type { LinkView } from '../links/link-view.ts'
import type { NodeDescription } from '../node-description.ts'
import { nativeLeaves } from '../repair/leaves.ts'
import type { DiskFault, DiskReport } from './disk-report.ts'

export function diskFaultFindings(
  view: LinkView,
  members: readonly NodeDescription[],
  open: Segment | undefined,
): readonly Finding[] {
  const servers = (open === undefined ? [] : nativeLeaves(open)).flatMap(leaf => leaf.servers)
  return members.flatMap(({ node, full }) => {
    const report = view.reports.get(node)?.disk
    if (report === undefined) return []
    const hasReplica = servers.some(server => server.node === node)
    const isUsed = report.condition === 'slow' ? hasReplica : report.misplacedReplicas.length > 0
    const slow = report.faults.filter(({ condition }) => condition === 'slow')
    return [
      ...slow.map(fault => slowDisk(node, fault, isUsed)),
      // A log server that refuses entries has a finding already.
      ...(report.condition === 'full' && full !== true ? [fullNode(node, hasReplica)] : []),
      ...suspectDisks(node, report),
    ]
  })
}

function slowDisk(node: NodeId, { path, slowdown = 1 }: DiskFault, isUsed: boolean): Finding {
  const problem = `it takes ${slowdown.toFixed(1)} times as long to write as the other nodes' disks`
  return finding(
    'DISK_SLOW',
    isUsed
      ? `check the disk of ${path} on node ${node}, or add a node to take its replicas: ${problem}, ` +
          'so it limits the throughput of the log or falls behind'
      : `check the disk of ${path} on node ${node}: ${problem}, so the open segment avoids it`,
  )
}

function fullNode(node: NodeId, hasReplica: boolean): Finding {
  const effect = hasReplica ? '' : ', so the open segment avoids it'
  return finding(
    'STORAGE_LOW',
    `free up space on node ${node}: its disk is full or nearly full${effect}`,
  )
}

function suspectDisks(node: NodeId, { condition, faults }: DiskReport): readonly Finding[] {
  const paths = faults.flatMap(fault => (fault.condition === 'suspect' ? fault.path : []))
  if (paths.length === 0 && condition !== 'suspect') return []
  const disk = paths.length === 0 ? 'the disk' : `the disk of ${paths.join(', ')}`
  return [
    finding(
      'DISK_SUSPECT',
      `watch ${disk} on node ${node}: it was hung, slow or full, ` +
        'so new segments prefer other disks until its probation has ended',
    ),
  ]
}
