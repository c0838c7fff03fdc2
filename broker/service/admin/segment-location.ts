// Where a segment is stored, in terms that an operator knows: paths and node names instead of its placement's ids.

import { dirIdsOf } from '../../../loglets/file/log-dirs.ts'
import { parseKafkaAddress } from '../../../loglets/kafka/address.ts'
import { decodePlacement } from '../../../loglets/native/placement.ts'
import { type LogletSpec, leafKindOf, leafOf, leavesOf, parseSpec } from '../../../loglets/spec.ts'
import type { LogDirStatus } from '../../../wire/responses/log.ts'
import type { SegmentDescription } from '../../engine/log-operations.ts'

export interface SegmentLocation {
  /** The number of leaf loglets, or of their data partitions on Kafka. Absent if the spec does not determine it. */
  readonly stripes?: number
  /** For `file`: the paths of its log directories, or the id of one that the broker does not have. */
  readonly directories?: readonly string[]
  /** For `native`: the nodes that were assigned a replica. */
  readonly nodes?: readonly string[]
}

export function locationOf(
  segment: SegmentDescription,
  dirs: readonly LogDirStatus[],
): SegmentLocation {
  const { spec, placement = [] } = segment
  const stripes = placement.length || leavesOf(parseSpec(spec))
  const kind = leafKindOf(spec)
  if (kind === 'file') {
    const paths = dirIdsOf(segment).map(id => dirs.find(dir => dir.id === id)?.path ?? id)
    return { stripes, directories: distinct(paths) }
  }
  if (kind === 'kafka') return kafkaLocationOf(parseSpec(spec))
  if (kind !== 'native') return { stripes }
  const servers = placement.flatMap(leaf => decodePlacement(leaf).servers)
  return { stripes, nodes: distinct(servers.map(({ node }) => node)) }
}

/** Without `partitions`, the count of an unstriped spec depends on the Kafka nodes at the segment's creation. */
function kafkaLocationOf(spec: LogletSpec): SegmentLocation {
  const { partitions } = parseKafkaAddress(leafOf(spec).address ?? '')
  const leaves = leavesOf(spec)
  return partitions === undefined && leaves === 1 ? {} : { stripes: leaves * (partitions ?? 1) }
}

const distinct = (names: readonly string[]): readonly string[] => [...new Set(names)].sort()
