// A start that fails or is stopped early has no effect.

import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { startBucket } from '../../support/broker/start/bucket.ts'
import { cliPath } from '../../support/broker-process.ts'
import { canMount } from '../../support/can-mount.ts'
import { withDirectory } from '../../support/temp-directory.ts'

it.each(['port', 'kafkaPort', 'zookeeperPort'])(
  'does not access the bucket if %s is in use',
  async setting => {
    const { spec: storage, endpoint, requests } = await startBucket()
    const busy = { port: 0, [setting]: Number(new URL(endpoint).port) }
    const starting = withDirectory(data => startBroker({ data, storage, ...busy }))
    await expect(starting).rejects.toMatchObject({ code: 'PORT_IN_USE' })
    expect(requests).toEqual([])
  },
)

it.skipIf(!canMount)('exits as pid 1 on a SIGTERM that arrives while it loads (needs root)', () => {
  const script = `require(process.argv[1]); process.kill(1, 'SIGTERM')`
  const command = [process.execPath, '-e', script, cliPath, 'start', '--loglet=memory', '--port=0']
  const options = { encoding: 'utf8', timeout: 50_000, killSignal: 'SIGKILL' } as const
  const result = spawnSync('unshare', ['--pid', '--kill-child', ...command], options)
  expect(result.status).toBe(0)
})
