// Checks whether a process is still alive. Pids are reused, so the start time is compared too.

import { readFileSync } from 'node:fs'

/** `started` is an earlier result of `processStartId`. Processes in other pid namespaces are not visible. */
export function isProcessAlive(pid: number, started: string): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 0) return false
  const now = processStartId(pid)
  if (now !== undefined) return now === started
  // Without /proc, fall back to checking the pid.
  if (processStartId(process.pid) !== undefined) return false
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as { code?: string }).code === 'EPERM'
  }
}

/** Returns `TICKS@BOOT`: the start time and boot id. Undefined without /proc, or for a missing or zombie process. */
export function processStartId(pid: number): string | undefined {
  let stat: string
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  } catch {
    return undefined
  }
  // The second field, the command, may contain anything, but it ends with the last parenthesis.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  if (fields[0] === 'Z' || fields[0] === 'X') return undefined
  return `${fields[19]}@${bootId()}`
}

/** Extracts the boot id from a result of `processStartId`. */
export function bootIdOf(started: string): string {
  return started.split('@')[1] ?? ''
}

/** Identifies the machine's current boot; undefined if there is no /proc. */
export function currentBootId(): string | undefined {
  return bootId() || undefined
}

function bootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  } catch {
    return ''
  }
}
