// ZooKeeper nodes and verifiable topics from earlier releases open intact, and stay usable.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { ZooKeeperClient } from '../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../support/broker/applications/zookeeper/requests.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import {
  type ApplicationFixture,
  applicationStateOf,
  writeFixtureKey,
} from './application-state.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name =>
  existsSync(join(fixtures, name, 'applications.json')),
)
const scene = useSnapshotFixture()

describe.each(formats)('applications of %s', format => {
  const pathOf = (suffix: string): string => join(fixtures, format, `applications.${suffix}`)
  const expected = JSON.parse(readFileSync(pathOf('json'), 'utf8')) as ApplicationFixture
  const open = async (data: string) => {
    const proofKeyFile = writeFixtureKey(scene.directory)
    const { url, zookeeperPort } = await scene.broker({ data, proofKeyFile, zookeeperPort: 0 })
    return { url, port: zookeeperPort as number }
  }

  it('open with their session, which still owns its node', async () => {
    const data = join(scene.directory, 'data')
    mkdirSync(data)
    execFileSync('tar', ['-xzf', pathOf('tar.gz'), '-C', data])
    const { url, port } = await open(data)
    const { id, password } = expected.session
    const session = { id: BigInt(id), password: Buffer.from(password, 'hex') }
    const zk = await ZooKeeperClient.connect({ port, session })
    expect(await applicationStateOf(url, zk)).toEqual(expected.killed)
    await zk.close()
    const next = await ZooKeeperClient.connect({ port })
    expect(await next.call(op.getChildren('/locks'))).toEqual([])
    const sequential = { mode: createModes.sequential }
    expect(await next.call(op.create('/jobs/', '', sequential))).toBe('/jobs/0000000003')
    await connected(url, each =>
      each.call('publish', { records: [{ topic: 'audit', value: 'new' }] }),
    )
    await expect.poll(async () => (await applicationStateOf(url, next)).tree[0]).toBe('311')
  })

  it('are restored from their snapshot', async () => {
    const { url, port } = await open(join(scene.directory, 'empty'))
    await connected(url, connection => restoreSnapshot(connection, pathOf('snapshot')))
    const zk = await ZooKeeperClient.connect({ port })
    await zk.call(op.auth('digest', 'user:password'))
    expect(await applicationStateOf(url, zk)).toEqual(expected.snapshot)
  })
})
