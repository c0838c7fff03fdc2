// How much space a `native` segment has left: the log is full once one of its stripes has no quorum of log servers
// above their watermarks. A full minority is tolerated like a minority that is down.

import type { LogDirs } from '../../loglets/file/log-dirs.ts'
import { majority } from '../../loglets/majority.ts'
import { nativePlacements } from '../../loglets/native/placement.ts'
import type { DiskSpace } from '../../loglets/ports/ports.ts'
import { bySpace, type LogSpace, type SpaceSource, spaceOf } from '../core/host/log-space.ts'
import type { NodeDescription } from './roster.ts'

/** `members` lists this node first. Each estimate also tells its directories whether the log needs their headroom. */
export function clusterSpace(
  members: () => readonly Pick<NodeDescription, 'node' | 'logDirs' | 'store'>[],
  ownDirs: Pick<LogDirs, 'keepsHeadroom'>,
  isRepairRejected: () => boolean = () => false,
): SpaceSource {
  /** The applied bytes before each report arrived. A fast writer can use up the headroom between two reports. */
  const reportedAt = new WeakMap<object, number>()
  let lastAppliedBytes: number | undefined
  return ({ spec, placement = [] }, appliedBytes) => {
    const spaces = new Map<string, LogSpace>()
    const disks: DiskSpace[] = []
    let hasLowReplica = isRepairRejected()
    for (const [i, { node, logDirs = [], store }] of members().entries()) {
      const space = spaceOf(logDirs)
      if (space === undefined) continue
      // The open segment leaves a full disk, but only the cleaner frees the sealed segments on it.
      hasLowReplica ||= space.available < space.watermark
      const since = reportedAt.get(logDirs) ?? lastAppliedBytes ?? appliedBytes
      reportedAt.set(logDirs, since)
      const grownBytes = i === 0 ? 0 : appliedBytes - since
      const { disk, state } = space
      for (const { free, total } of store === undefined ? [] : (space.disks ?? []))
        disks.push({ free: free - grownBytes, total })
      spaces.set(node, {
        ...space,
        name: `${space.name} on node ${node}`,
        available: space.available - grownBytes,
        ...(disk && { disk: { ...disk, free: Math.max(0, disk.free - grownBytes) } }),
        ...(state && {
          state: { name: `${state.name} on node ${node}`, available: state.available - grownBytes },
        }),
      })
    }
    lastAppliedBytes = appliedBytes

    let limit: LogSpace | undefined
    for (const { servers } of nativePlacements({ spec, placement })) {
      const known = servers.flatMap(({ node }) => spaces.get(node) ?? []).sort(bySpace)
      const last = known.slice(0, majority(servers.length)).at(-1)
      if (last !== undefined && (limit === undefined || bySpace(last, limit) > 0)) limit = last
      hasLowReplica ||= known.some(({ available, watermark }) => available < watermark)
    }
    ownDirs.keepsHeadroom = limit !== undefined && limit.available > -limit.watermark / 4
    return limit && { hasLowReplica, ...limit, disks }
  }
}
