// ZooKeeper's nodes in snapshots.

import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import {
  dropRestore,
  type RestoreOptions,
  restoreSnapshot,
} from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import {
  fourLetterCommand,
  ZooKeeperClient,
} from '../../../support/broker/applications/zookeeper/client.ts'
import { dumpTree } from '../../../support/broker/applications/zookeeper/dump-tree.ts'
import { createModes, op, perms } from '../../../support/broker/applications/zookeeper/requests.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { withDirectory } from '../../../support/temp-directory.ts'

async function start(options: StartBrokerOptions = {}) {
  const running = await startBroker({ loglet: 'memory', port: 0, zookeeperPort: 0, ...options })
  onTestFinished(() => running.close())
  const port = running.zookeeperPort as number
  const restore = (path: string, o?: RestoreOptions) =>
    connected(running.url, connection => restoreSnapshot(connection, path, o))
  return { running, port, restore, connect: () => ZooKeeperClient.connect({ port }) }
}

/** Runs `work` with a snapshot of a topic and 606 persistent nodes, and with the broker that it came from. */
function withSnapshot(
  work: (path: string, source: ZooKeeperClient) => Promise<void>,
): Promise<void> {
  return withDirectory(async directory => {
    const { running, connect } = await start()
    const zk = await connect()
    const acl = [{ perms: perms.read, scheme: 'ip', id: '127.0.0.0/8' }]
    await zk.pipeline([
      op.create('/größe', null, { acl }),
      op.createContainer('/queue', Buffer.alloc(300_000, 0xfe)),
      ...Array.from({ length: 600 }, () =>
        op.create('/queue/n', '', { mode: createModes.sequential }),
      ),
      op.create('/queue/lock', '', { mode: createModes.ephemeral }),
    ])
    const path = join(directory, 'a.snapshot')
    await connected(running.url, async connection => {
      await connection.call('createTopic', { topic: 'orders' })
      expect(await createSnapshot(connection, path)).toMatchObject({
        applications: { zookeeper: 606 },
      })
    })
    await work(path, zk)
  })
}

it('restores the persistent nodes with their stats, ends all sessions, and never reuses a zxid', () =>
  withSnapshot(async (path, source) => {
    const target = await start()
    const early = await target.connect()
    await early.call(op.create('/early', '', { mode: createModes.ephemeral }))
    expect(await target.restore(path)).toMatchObject({ applications: { zookeeper: 606 } })
    await early.closed
    const zk = await target.connect()
    const { pzxid } = await source.call(op.exists('/queue'))
    await source.call(op.delete('/queue/lock'))
    const expected = await dumpTree(source)
    Object.assign(expected['/queue']?.stat as object, { pzxid })
    expect(await dumpTree(zk)).toEqual(expected)
    const next = await zk.call(op.create2('/queue/n', '', { mode: createModes.sequential }))
    expect(next.path).toBe('/queue/n0000000601')
    expect(next.stat.czxid).toBeGreaterThan(source.lastZxid + 2n ** 31n)
    expect(await target.restore(path)).toMatchObject({ outcome: 'already restored' })
    expect(await zk.call(op.exists(next.path))).toEqual(next.stat)
  }))

it('restores the same archive again after its nodes and topics were deleted', () =>
  withSnapshot(async path => {
    const target = await start()
    await target.restore(path)
    const zk = await target.connect()
    const children = await zk.call(op.getChildren('/queue'))
    const paths = [...children.map(name => `/queue/${name}`), '/queue', '/größe']
    await zk.call(op.multi(...paths.map(each => op.delete(each))))
    await connected(target.running.url, each => each.call('deleteTopic', { topic: 'orders' }))
    expect(await target.restore(path)).toMatchObject({ outcome: 'restored' })
    expect(await (await target.connect()).call(op.getChildren('/queue'))).toEqual(children)
  }))

it('rejects a cluster that has nodes before it writes anything, unless the nodes are left out', () =>
  withSnapshot(async path => {
    const target = await start()
    const zk = await target.connect()
    expect(await target.restore(path, { dryRun: true })).toMatchObject({ outcome: 'dry run' })
    await zk.call(op.create('/mine'))
    for (const dryRun of [true, false])
      await expect(target.restore(path, { dryRun })).rejects.toMatchObject({
        message: 'the cluster already has 1 ZooKeeper node',
        hint: expect.stringContaining('--no-zookeeper'),
      })
    expect([...target.running.broker.hiddenTopics()]).toEqual([])
    for (const o of [{ prefix: 'copy-' }, { applications: false }])
      expect(await target.restore(path, o)).toMatchObject({ outcome: 'restored', applications: {} })
    expect(await zk.call(op.getChildren('/'))).toEqual(['mine', 'zookeeper'])
  }))

it('keeps the tree offline after a failed restore, until that is dropped', () =>
  withSnapshot(async path => {
    const target = await start({ zookeeperBytesMax: 330_000 })
    await expect(target.restore(path)).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' })
    await expect(target.connect()).rejects.toMatchObject({ code: 'ConnectionLoss' })
    expect(await fourLetterCommand(target, 'isro')).toBe('null')
    expect(target.running.broker.health().problems.join()).toContain('finish or drop the restore')
    await connected(target.running.url, connection => dropRestore(connection, path))
    expect(await (await target.connect()).call(op.getChildren('/'))).toEqual(['zookeeper'])
  }))

it('restores into a broker without the port, and adds nothing to a snapshot if there are no nodes', () =>
  withSnapshot(async path => {
    const { running, restore } = await start({ zookeeperPort: -1 })
    const applications = (name: string) =>
      connected(running.url, async each => (await createSnapshot(each, path + name)).applications)
    expect(await applications('.before')).toEqual({})
    await restore(path)
    expect(await applications('.after')).toEqual({ zookeeper: 606 })
  }))
