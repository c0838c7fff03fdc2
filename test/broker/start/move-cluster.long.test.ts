// A cluster moves to `storage` one node at a time while a client writes. Afterwards all directories can be deleted.

import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { DirectoryOrigin } from '../../../broker/core/host/directory-origin.ts'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import { contentsOf } from '../../compatibility/upgrade/contents.ts'
import { logDirNames } from '../../compatibility/upgrade/layouts.ts'
import { freePort, freePorts } from '../../harness/free-port.ts'
import { storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { type NodeName, nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { errorResponse } from '../../support/loglets/s3/fake-s3.ts'
import { until } from '../../support/until.ts'
import { keepWriting } from './keep-writing.ts'

/** `log switch` and `log move all`. */
async function switchAndMove({ broker }: RunningBroker, storage: string): Promise<void> {
  await broker.switchLog(storage)
  const others = () => broker.describeLog().segments.filter(({ spec }) => spec !== storage)
  // A move can lose against the re-replication of its segment.
  await until(async () => {
    await Promise.allSettled(others().map(({ index }) => broker.moveSegment(index, storage)))
    return others().length === 0
  })
}

async function startCluster(options: StartBrokerOptions = {}) {
  const brokers = await storageBrokers()
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const storage = brokers.spec()
  const ports = await freePorts(nodeNames.length)
  const optionsOf = (node: NodeName) => ({ ...options, port: ports[nodeNames.indexOf(node)] ?? 0 })
  await nodes.startAll(optionsOf)
  const running = (node: NodeName) => until(() => nodes.running.get(node))
  const restart = async (node: NodeName, more: StartBrokerOptions = { storage }): Promise<void> => {
    await nodes.stop(node)
    await nodes.start(node, { ...optionsOf(node), ...more })
  }
  const moveLog = async (): Promise<void> => {
    const first = await running('n1')
    await switchAndMove(first, storage)
  }
  const urls = ports.map(port => `ws://127.0.0.1:${port}`)
  return { ...brokers, nodes, storage, urls, running, restart, moveLog }
}

const metastores: Readonly<Record<string, () => Promise<StartBrokerOptions>>> = {
  Paxos: async () => ({}),
  etcd: async () => {
    const etcd = await FakeEtcd.start()
    onTestFinished(() => etcd.close())
    return { metastore: `etcd://${etcd.host}/log` }
  },
}

describe('a cluster', () => {
  it.each(Object.entries(metastores))('moves from %s, node by node', async (_, startMetaStore) => {
    const { nodes, storage, urls, start, running, restart, moveLog } = await startCluster(
      await startMetaStore(),
    )
    const first = await running('n1')
    await write(first, 'trimmed')
    await first.broker.trimLog(first.broker.applied, true)
    const writer = keepWriting(urls)
    await writer.progress()
    const hint = expect.stringContaining(`logloom log move all '${storage}'`)
    await expect(restart('n1')).rejects.toMatchObject({ code: 'INVALID_CONFIG', hint })
    await restart('n1', {})
    await moveLog()

    const last = (await running('n3')).broker
    for (const node of nodeNames) {
      if (node === 'n2') {
        const remedy = { code: 'DATA_DIR_FOREIGN', hint: expect.stringContaining('--storage') }
        await expect(restart('n2', {})).rejects.toMatchObject(remedy)
      }
      if (node === 'n3') {
        // The old metastore has no quorum any more.
        await expect
          .poll(() => last.health().problems.join())
          .toContain('restart this node with --storage')
        await last.sealLog()
        await expect(last.switchLog('native')).rejects.toMatchObject({ code: 'INVALID_SPEC' })
      }
      await restart(node)
      await writer.progress()
      for (const { broker } of nodes.running.values())
        await until(() => broker.health().status === 'ok' && broker.liveSessions === 3)
    }
    const written = await writer.stop()
    await nodes.stopAll()
    await expect(restart('n1', {})).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    expect(await read(await start())).toEqual(written)
  })

  it('moves if all nodes are restarted at once', async () => {
    const { nodes, start, running, restart, moveLog } = await startCluster()
    await write(await running('n1'), 'a')
    await moveLog()
    await nodes.stopAll()
    await Promise.all(nodeNames.map(node => restart(node)))
    await write(await running('n2'), 'b')
    await nodes.stopAll()
    expect(await read(await start())).toEqual(['a', 'b'])
  })

  it('tells a node that was down, although the old metastore has no quorum any more', async () => {
    const { nodes, running, restart, moveLog } = await startCluster()
    await write(await running('n1'), 'a')
    await moveLog()
    await nodes.stop('n3')
    for (const node of ['n1', 'n2'] as const) await restart(node)
    const hint = expect.stringContaining('--storage')
    await expect(restart('n3', {})).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN', hint })
    await restart('n3')
    expect(await read(await running('n3'))).toEqual(['a'])
  })

  it('completes the move of a node that fails before its last step', async () => {
    const { nodes, s3, running, restart, moveLog } = await startCluster()
    await write(await running('n1'), 'a')
    await moveLog()
    s3.before = ({ key, body }) =>
      key.endsWith('metastore') && body.includes('segments')
        ? errorResponse(403, 'AccessDenied')
        : undefined
    await expect(restart('n1')).rejects.toMatchObject({ code: 'LOG_UNAVAILABLE' })
    s3.before = () => undefined
    await (await running('n2')).broker.sealLog()
    await write(await running('n3'), 'b')
    await nodes.stopAll()
    await restart('n1')
    expect(await read(await running('n1'))).toEqual(['a', 'b'])
  })

  it('moves the data of an earlier release, and needs its log directories no more', async () => {
    const { start, spec, root } = await storageBrokers()
    const archive = fileURLToPath(
      new URL('../../fixtures/format-5/cluster.tar.gz', import.meta.url),
    )
    execFileSync('tar', ['-xzf', archive, '-C', root])
    const contents: unknown = JSON.parse(readFileSync(join(root, 'contents.json'), 'utf8'))
    const data = join(root, 'data')
    // An unpacked directory is a copy.
    new DirectoryOrigin(data).claim(false)
    const kept = { data, node: 'n1', clusterSecretFile: join(root, 'secret'), logRetentionMs: -1 }
    const logDirs = logDirNames.map(name => join(root, name))
    const flags = { ...kept, logDirs, peers: [`n1=ws://127.0.0.1:${await freePort()}`] }
    const old = await start({ ...flags, storage: '' })
    // The fixture is older than a downtime that needs no operator.
    await old.broker.confirmTime(Date.now())
    await switchAndMove(old, spec())
    await old.close()
    await (await start(flags)).close()
    for (const dir of logDirs) rmSync(dir, { recursive: true })
    const moved = await start(kept)
    await expect.poll(() => moved.broker.health().status).toBe('ok')
    await moved.close()
    expect(await contentsOf((await start({ logRetentionMs: -1 })).url)).toEqual(contents)
  })
})
