// Runs sumdb/main.go, which `go run` builds and caches.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { httpUrl, type Listening } from '../../../support/metrics-page.ts'

export interface Evidence {
  readonly key: string
  readonly checkpoints?: readonly string[]
  readonly receipts?: readonly string[]
}

/** Checks partition 0 of `audit`. @returns `verified SIZE` or `rejected: STEP: ERROR` */
export async function verifyWithGo(broker: Listening, evidence: Evidence): Promise<string> {
  const cwd = new URL('sumdb', import.meta.url)
  const running = promisify(execFile)('go', ['run', '-buildvcs=false', '.'], { cwd })
  const prefix = httpUrl(broker, '/topics/audit/partitions/0')
  // If the build fails, the exit code and stderr say more than EPIPE.
  running.child.stdin?.on('error', () => {}).end(JSON.stringify({ prefix, ...evidence }))
  return (await running).stdout.trim()
}
