import type { ChildProcess } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'

const timeoutMs = 50_000

/**
 * Sends SIGSTOP, and blocks until the process has stopped. The signal alone is not enough: one thread must be scheduled
 * to handle it, and until then the others still answer requests. Without /proc, this does not wait.
 */
export function pauseProcess(child: ChildProcess | undefined): void {
  if (child?.kill('SIGSTOP') !== true) return
  const tasks = `/proc/${child.pid}/task`
  const deadline = performance.now() + timeoutMs
  while (existsSync(tasks) && readdirSync(tasks).some(id => isRunning(`${tasks}/${id}/stat`))) {
    if (performance.now() > deadline) throw new Error(`process ${child.pid} does not stop`)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
  }
}

function isRunning(statPath: string): boolean {
  try {
    // The state follows the last parenthesis: T and t are stopped, Z and X have exited (proc_pid_stat(5)).
    return !/\) [TtZX] [^)]*$/.test(readFileSync(statPath, 'utf8'))
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw error
  }
}
