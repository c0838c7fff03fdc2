// Where a segment is stored, in terms that an operator knows: paths and node names instead of its placement's ids.

import { dirIdsOf } from '../../loglets/file/log-dirs.ts'
import { decodePlacement } from '../../loglets/native/placement.ts'
import { leafKindOf, leavesOf, parseSpec } from '../../loglets/spec.ts'
import type { SegmentDescription } from '../engine/log-operations.ts'
import type { LogDirStatus } from '../host/log-dir-status.ts'

export interface SegmentLocation {
  /** The number of leaf loglets. */
  readonly stripes: number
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
  if (kind !== 'native') return { stripes }
  const servers = placement.flatMap(leaf => decodePlacement(leaf).servers)
  return { stripes, nodes: distinct(servers.map(({ node }) => node)) }
}

const distinct = (names: readonly string[]): readonly string[] => [...new Set(names)].sort()
