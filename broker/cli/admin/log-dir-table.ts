// Formats log directories, for `logloom health` and `logloom cluster describe`.

import type { ClusterNodeStatus, LogDirStatus } from '../../../client/index.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { type Cell, formatTable } from '../base/table.ts'

const header = ['LOG DIRECTORY', 'STATE', 'USED', 'FREE', 'TOTAL', 'WRITTEN']

/** A blank line and the table; empty if there are no directories. */
export function formatLogDirs(dirs: readonly LogDirStatus[] = []): string {
  return dirs.length === 0 ? '' : `\n${formatTable(header, dirs.map(cellsOf))}`
}

/** Like {@link formatLogDirs}, for the nodes of a cluster. */
export function formatLogDirsByNode(nodes: readonly ClusterNodeStatus[]): string {
  const rows = nodes.flatMap(({ node, logDirs = [] }) =>
    logDirs.map(dir => [node, ...cellsOf(dir)]),
  )
  return rows.length === 0 ? '' : `\n${formatTable(['NODE', ...header], rows)}`
}

function cellsOf(dir: LogDirStatus): Cell[] {
  const sizes = [dir.usedBytes, dir.freeBytes, dir.totalBytes, dir.writtenBytes]
  return [
    dir.path,
    dir.state,
    ...sizes.map(bytes => (bytes === undefined ? null : formatBytes(bytes))),
  ]
}
