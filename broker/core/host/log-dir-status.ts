// What a node reports about its log directories: in health, in the metrics, to Kafka clients and to other nodes.

import { dataDirId } from '../../../loglets/file/log-dir.ts'
import type { LogDirs } from '../../../loglets/file/log-dirs.ts'
import type { LogDirStatus } from '../../../wire/responses/log.ts'
import { type Finding, finding } from './health.ts'

const states: readonly unknown[] = ['online', 'full', 'cordoned', 'offline']

/** The directories' last known figures. Accesses no disk. */
export function describeLogDirs(dirs: LogDirs): readonly LogDirStatus[] {
  return dirs.all.map(dir => {
    const { id, path, state, problem, space, usedBytes, writtenBytes, sortBacklogBytes, io } = dir
    const reservedBytes = dir.reservedBytes()
    const { problem: ioProblem, pendingMs, errors: ioErrors } = io
    const status = {
      id,
      path,
      state,
      writtenBytes,
      ...(ioProblem !== undefined && { ioProblem }),
      ...(pendingMs >= 1000 && { ioPendingMs: Math.floor(pendingMs) }),
      ...(ioErrors > 0 && { ioErrors }),
      ...(sortBacklogBytes > 0 && { sortBacklogBytes }),
    }
    if (problem !== undefined) return { ...status, problem }
    return Object.assign(
      status,
      space && { totalBytes: space.total, freeBytes: space.free },
      reservedBytes > 0 ? { reservedBytes } : {},
      usedBytes === undefined ? {} : { usedBytes },
    )
  })
}

/** Full, offline, hung and failing directories. `node` names their cluster node. */
export function logDirFindings(dirs: readonly LogDirStatus[], node?: string): readonly Finding[] {
  const suffix = node === undefined ? '' : ` (node ${node})`
  return dirs.flatMap(({ id, path, state, ioProblem, problem = ioProblem }) => {
    if (problem !== undefined) return [finding('LOG_DIR_FAILING', problem + suffix)]
    // The data directory has findings of its own, since it also holds the state.
    if (state !== 'full' || id === dataDirId) return []
    return [
      finding('STORAGE_LOW', `free up space in the log directory ${path}: it is full${suffix}`),
    ]
  })
}

/** Reads another node's report. Skips what it does not understand. */
export function parseLogDirs(values: readonly unknown[]): readonly LogDirStatus[] {
  return values.filter((value): value is LogDirStatus => {
    const dir = Object(value) as Record<keyof LogDirStatus, unknown>
    const {
      id,
      path,
      problem = '',
      writtenBytes,
      totalBytes = 0,
      freeBytes = 0,
      reservedBytes = 0,
      usedBytes = 0,
      ioProblem = '',
      ioPendingMs = 0,
      ioErrors = 0,
      sortBacklogBytes = 0,
    } = dir
    return (
      states.includes(dir.state) &&
      [id, path, problem, ioProblem].every(text => typeof text === 'string') &&
      [
        writtenBytes,
        totalBytes,
        freeBytes,
        reservedBytes,
        usedBytes,
        ioPendingMs,
        ioErrors,
        sortBacklogBytes,
      ].every(Number.isFinite)
    )
  })
}
