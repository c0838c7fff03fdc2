// Lets a process prove that another one on the same machine has exited, which a closed socket does not prove.
//
// A tag is `@SCOPE.PID`. The scope is a hash of the kernel's boot ID, the PID namespace and the host name, so a PID
// means the same to all processes of one scope. Only Linux provides these. Each doubt counts as "still running":
// another scope, a reused PID, a zombie, or a process of another user.

import { createHash } from 'node:crypto'
import { readFileSync, readlinkSync } from 'node:fs'
import { hostname } from 'node:os'

/** A suffix for an ID that names this process. Empty if the system cannot identify it. */
export function processTag(): string {
  const scope = readScope()
  // The fixed width keeps the size of messages independent of the PID.
  return scope === undefined ? '' : `@${scope}.${String(process.pid).padStart(7, '0')}`
}

/** True only if `id` ends with the {@link processTag} of a process that the kernel no longer has. */
export function hasProcessExited(id: string): boolean {
  const { scope, pid } = parseProcessTag(id)
  if (scope === undefined || scope !== readScope()) return false
  try {
    // Signal 0 is not delivered: it only tests whether the process exists.
    process.kill(Number(pid), 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

/** The parts of the tag at the end of `id`, if it has one. */
export function parseProcessTag(id: string): { readonly scope?: string; readonly pid?: string } {
  return /@(?<scope>[\da-f]{16})\.(?<pid>\d{7})$/.exec(id)?.groups ?? {}
}

/** It is not cached, because a process can be restored from a checkpoint on another machine. */
function readScope(): string | undefined {
  // Deno would prompt the user for permissions.
  if (process.platform !== 'linux' || 'Deno' in globalThis) return undefined
  try {
    const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8')
    const identity = [bootId, readlinkSync('/proc/self/ns/pid'), hostname()].join()
    return createHash('sha256').update(identity).digest('hex').slice(0, 16)
  } catch {
    // A sandbox hides /proc, so successors wait for the timeout.
    return undefined
  }
}
