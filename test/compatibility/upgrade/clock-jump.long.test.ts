// Release 0.16.0 would delete by a time that has jumped, so log time follows the clocks only at feature level 30.
//
// Areas: broker/core/state/time, broker/core/engine/time

import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../../client/index.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { clockAt } from './fixture-clock.ts'
import { withRelease } from './releases.ts'

const dayMs = 86_400_000

it('a cluster follows a jump of its clocks once the last node is upgraded', () =>
  withRelease('0.16.0', ({ cli }) =>
    withDirectory(async directory => {
      const past = Date.now() - 30 * dayMs
      vi.stubEnv('NODE_OPTIONS', clockAt(past)['NODE_OPTIONS'])
      onTestFinished(() => void vi.unstubAllEnvs())
      const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, { cli })
      vi.unstubAllEnvs()
      const client = await connect(cluster.urls)
      const upgrade = async (i: number): Promise<void> => {
        await cluster.kill(i, 'SIGTERM')
        await cluster.startNode(i, cliPath)
      }
      const health = async (): Promise<string> =>
        (await fetch(`${cluster.urls[0]?.replace('ws', 'http')}/health`)).text()
      try {
        await client.admin().createTable('rows')
        const rows = client.table('rows')
        await rows.put('old', 'x', { ttlMs: dayMs })
        await upgrade(0)
        await upgrade(1)
        await expect.poll(health).toContain('CLOCK_OVERRULED')
        expect(await rows.get('old')).toBeDefined()
        await upgrade(2)
        await expect.poll(health).toContain('deletion by age waits')
        await rows.put('new', 'x', { ttlMs: dayMs })
        expect((await rows.get('new'))?.expiresAt).toBeGreaterThan(Date.now())
        expect(await client.admin().verifyLog()).toMatchObject({ ok: true })
      } finally {
        await client.close()
        await cluster.close()
      }
    }),
  ))
