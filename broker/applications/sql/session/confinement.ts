// What the operating system enforces for a confined engine (docs/reference/sql.md). DuckDB's own settings deny files
// and extensions, but its `memory_limit` does not cover all allocations: one long list can take gigabytes.

import { type ChildProcess, execFile, type StdioOptions, spawn } from 'node:child_process'
import type { LogloomError } from '../../../../wire/errors.ts'
import { tooManyFiles } from '../../../core/host/file-limit.ts'
import { isPlugNPlay } from '../../../core/host/plug-n-play.ts'
import { sqlError } from './errors.ts'

/** The largest message from the engine. It holds the largest record, also as base64. */
export const sqlFrameBytesMax = 32 << 20
/** For Node, the threads' stacks and decompressed batches. */
const overheadBytes = 512 << 20
/** Each JavaScript thread maps this much for compiled code. Unused, it still counts as data. */
const codeRangeBytes = 512 << 20
/** Yarn's loader has its own thread, and both threads keep zip files in memory. */
const loaderBytes = isPlugNPlay ? 256 << 20 : 0
const reservedKiB = ((isPlugNPlay ? 2 : 1) * codeRangeBytes) / 1024
/** Busy cores give the engine about a third of another process's share. */
const niceness = 5
const sizeCheckMs = 250

const killedForSize = new WeakSet<ChildProcess>()

/** Runs Node with an empty environment, a low priority, no core dumps, and a size limit if `memoryBytes` is given. */
export function spawnConfined(
  args: readonly string[],
  stdio: StdioOptions,
  memoryBytes: number | undefined,
): ChildProcess {
  // Windows has no `sh`, `ulimit` or `ps`, so only the empty environment and DuckDB's own limits apply.
  if (process.platform === 'win32')
    return spawn(process.execPath, args, { cwd: '/', env: {}, stdio })
  const kibMax =
    memoryBytes === undefined
      ? undefined
      : Math.ceil((memoryBytes + overheadBytes + loaderBytes) / 1024)
  // Only Linux counts mapped memory toward the data size. If `ulimit` fails, a lower limit is already in force.
  const hasDataLimit = kibMax !== undefined && process.platform === 'linux'
  const limits = hasDataLimit
    ? `ulimit -c 0; ulimit -d ${kibMax + reservedKiB} 2>/dev/null`
    : 'ulimit -c 0'
  const script = `${limits}; exec nice -n ${niceness} env -i "$@"`
  const options = { cwd: '/', env: { PATH: process.env['PATH'] }, stdio }
  const child = spawn('/bin/sh', ['-c', script, 'sh', process.execPath, ...args], options)
  // Without file descriptors for the pipes, Node creates no streams, and emits the error later.
  if (!('stdio' in (child as object))) {
    child.on('error', () => {})
    throw tooManyFiles(new Error('cannot start a SQL engine'))
  }
  if (kibMax !== undefined && !hasDataLimit) watchSize(child, kibMax)
  return child
}

function watchSize(child: ChildProcess, kibMax: number): void {
  const timer = setTimeout(() => {
    execFile('ps', ['-o', 'rss=', '-p', String(child.pid)], (_error, kib) => {
      if (Number(kib) > kibMax) {
        killedForSize.add(child)
        child.kill('SIGKILL')
      } else if (child.exitCode === null && child.signalCode === null) timer.refresh()
    })
  }, sizeCheckMs).unref()
}

/** Whether a process has ended for lack of memory. V8 and the C++ runtime say so only on `stderr`. */
export function isOutOfMemory(child: ChildProcess, stderr: string): boolean {
  return (
    killedForSize.has(child) || /bad_alloc|out of memory|\bOOM\b|allocation failed/i.test(stderr)
  )
}

export function outOfMemory(memoryBytes: number | undefined): LogloomError {
  return sqlError(
    'outOfMemory',
    `the statement needs more than ${memoryBytes ?? 'the available'} bytes of memory (sqlMemoryBytes)`,
    'sort, join or group fewer rows, raise sqlMemoryBytes, or use `logloom sql`',
  )
}
