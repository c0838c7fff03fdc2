// Starts the mirror of a broker or cluster, and waits for it.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Admin, MirrorStatus } from '../../client/index.ts'
import type { Minio } from '../backends/minio.ts'
import type { DelayProxy } from '../storage/proxy.ts'

export type Acks = MirrorStatus['acks']

let mirrors = 0

/** @returns its address, once it has caught up */
export async function startMirror(
  admin: Admin,
  minio: Minio,
  proxy: DelayProxy,
  acks: Acks,
): Promise<string> {
  const spec = `s3://${minio.bucket}/mirror${mirrors++}?endpoint=${proxy.endpoint}`
  await admin.mirrorLog(spec, { acks })
  await untilCaughtUp(admin)
  return spec
}

/** Returns at once if the log has no mirror. */
export async function untilCaughtUp(admin: Admin): Promise<void> {
  for (;;) {
    const { mirror } = await admin.describeLog()
    if (mirror === undefined) return
    if (mirror.problem !== undefined) throw new Error(`the mirror fails: ${mirror.problem}`)
    const state = mirror.acks === 'both' ? 'synchronous' : 'asynchronous'
    if (mirror.state === state && mirror.lagMs === 0) return
    await sleep(50)
  }
}
