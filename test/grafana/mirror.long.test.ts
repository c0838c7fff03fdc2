// The mirror's panels and alerts during an outage of its bucket, with a real Prometheus.
//
// Areas: broker/metrics

import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { useSnapshotFixture } from '../support/broker/core/snapshot/fixture.ts'
import { startBucket, write } from '../support/broker/start/bucket.ts'
import { errorResponse } from '../support/loglets/s3/fake-s3.ts'
import { DashboardView } from './dashboard.ts'
import { eventually, hasPrometheus, Prometheus } from './prometheus.ts'
import { alertConditions } from './queries.ts'

describe.skipIf(!hasPrometheus)('a mirror (needs Prometheus)', { timeout: 90_000 }, () => {
  const scene = useSnapshotFixture()

  it('shows its lag, and meets the alert conditions while it fails or is paused', async () => {
    const bucket = await startBucket()
    const running = await scene.broker({ data: join(scene.directory, 'data') })
    const admin = (await scene.clientOf(running.url)).admin()
    const prometheus = await Prometheus.start(join(scene.directory, 'prometheus'), () => ({
      logloom: [new URL(running.url).host],
    }))
    scene.open.push(prometheus)
    const log = new DashboardView(prometheus, 'log')
    const firing = async (): Promise<readonly string[]> => {
      const names: string[] = []
      for (const { by, expr } of alertConditions.filter(each => each.by.includes('Mirror')))
        if ((await prometheus.query(expr)).length > 0) names.push(by)
      return names
    }

    await admin.mirrorLog(bucket.spec)
    await eventually(() => log.graph('Mirror lag')).toEqual({ lag: 0 })
    await eventually(async () => (await admin.describeLog()).mirror?.state).toBe('asynchronous')
    expect(await firing()).toEqual([])

    bucket.before = () => errorResponse(403, 'AccessDenied')
    await write(running, 'x'.repeat(10_000))
    await eventually(firing).toContain('LogloomMirrorFailing')
    expect((await log.graph('Mirror lag'))['lag']).toBeGreaterThan(0)
    expect((await log.graph('Mirror backlog'))['lag']).toBeGreaterThan(1000)

    bucket.before = () => undefined
    await admin.mirrorLog(bucket.spec, { acks: 'both' })
    await admin.pauseMirror()
    await eventually(firing).toEqual(['LogloomMirrorStopped', 'LogloomMirrorNotSynchronous'])
  })
})
