// Checks histories of table calls with Porcupine (github.com/anishathalye/porcupine). The model is in
// porcupine/main.go, which `go run` builds and caches.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Keys per group. A range read covers one group, so each group is checked on its own. */
export const groupKeys = 3

/** Each written value is unique, so it identifies a revision. The empty string is an absent row. */
export interface Call {
  readonly kind: 'get' | 'list' | 'put' | 'delete' | 'compare-and-set'
  readonly group: number
  readonly key: number
  /** The value that was read or written. */
  readonly value?: string
  /** For compare-and-set: the value of the expected revision. */
  readonly expected?: string
  /** For list: the values, by key. */
  readonly rows?: readonly string[]
  readonly outcome: 'ok' | 'conflict' | 'unknown'
  /** Logical times. */
  readonly begin: number
  readonly end: number
}

/** @returns the groups whose calls are not linearizable */
export async function illegalGroups(history: readonly Call[]): Promise<readonly number[]> {
  const cwd = new URL('porcupine', import.meta.url.replace('/dist/test/', '/test/'))
  const running = promisify(execFile)('go', ['run', '-buildvcs=false', '.'], { cwd })
  // If the build fails, the exit code and stderr say more than EPIPE.
  running.child.stdin?.on('error', () => {}).end(JSON.stringify(history))
  return JSON.parse((await running).stdout) as number[]
}

/** The calls of one group, in which a get now returns a value that was overwritten before the get began. */
export function withStaleRead(history: readonly Call[]): readonly Call[] {
  for (const read of history.filter(call => call.kind === 'get')) {
    const calls = history.filter(call => call.group === read.group)
    const putBefore = (later: Call): Call | undefined =>
      calls.findLast(
        ({ kind, key, outcome, end }) =>
          kind === 'put' && key === read.key && outcome === 'ok' && end < later.begin,
      )
    const newer = putBefore(read)
    const value = newer && putBefore(newer)?.value
    if (value !== undefined) return calls.map(call => (call === read ? { ...read, value } : call))
  }
  throw new Error('the history has no get after two puts of its key')
}
