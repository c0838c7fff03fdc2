// A small tmpfs (needs root) fills up while the state is larger than the watermark. Deletions must restore writes.
//
// Areas: broker/core/engine/space, broker/core/state/store
// CI: timing

import { randomBytes } from 'node:crypto'
import { rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { connectToAnyRelease } from '../../compatibility/upgrade/connect-any-release.ts'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { ZooKeeperClient } from '../../support/broker/applications/zookeeper/client.ts'
import { op } from '../../support/broker/applications/zookeeper/requests.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { startBucket } from '../../support/broker/start/bucket.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { canMount } from '../../support/can-mount.ts'
import { until } from '../../support/until.ts'
import { mountDisk, post, start, statusOf, type Target } from './small-disk.ts'

const rowBytes = 100_000
/** Writes are also rejected briefly, until a commit or a checkpoint has released its reserved space. */
const rejectionsMax = 30

/** Writes until `count` are accepted, or they stay rejected. @returns the number accepted */
async function fill(write: (n: number) => Promise<boolean>, count = Infinity): Promise<number> {
  let [accepted, rejections] = [0, 0]
  while (accepted < count && rejections < rejectionsMax) {
    if (await write(accepted)) [accepted, rejections] = [accepted + 1, 0]
    else {
      rejections++
      await sleep(100)
    }
  }
  return accepted
}

function isAccepted(status: number): boolean {
  if (status >= 300) expect(status).toBe(507)
  return status < 300
}

async function putRows(target: Target, count?: number): Promise<number> {
  return fill(async n => {
    const body = JSON.stringify(randomBytes(rowBytes / 2).toString('hex'))
    return isAccepted(await statusOf(target, `/tables/users/rows/${n}`, { method: 'PUT', body }))
  }, count)
}

async function createTable(target: Target, rows?: number): Promise<number> {
  await using client = await connectToAnyRelease(target.url)
  await client.admin().createTable('users')
  return await putRows(target, rows)
}

function fillLog(target: Target, count?: number): Promise<number> {
  return fill(async () => isAccepted(await post(target, 'events', 'x'.repeat(300_000))), count)
}

async function deleteAndRecover(running: RunningBroker, topic: string): Promise<void> {
  await using client = await connectToAnyRelease(running.url)
  await client.admin().deleteTopic(topic)
  await until(() => running.broker.health().status === 'ok', 120_000)
  expect(await fillLog(running, 10)).toBe(10)
}

/** The checkpoints and the log must be enough for the state. */
async function expectRebuild(running: RunningBroker, data: string, rows: number): Promise<void> {
  await running.close()
  rmSync(join(data, 'state/store'), { recursive: true })
  const rebuilt = await start({ data })
  for (let n = 0; n < rows; n++)
    expect(await statusOf(rebuilt, `/tables/users/rows/${n}`)).toBe(200)
}

const storeBytes = (data: string): number => statSync(join(data, 'state/store/data.mdb')).size

describe.skipIf(!canMount)('a full disk with a large state', () => {
  it('recovers before the first checkpoint, and again after all rows have changed', async () => {
    const data = mountDisk(64)
    const running = await start({ data })
    await createTable(running, 0)
    for (let round = 0; round < 2; round++) {
      expect(await putRows(running, 80)).toBe(80)
      await fillLog(running)
      await deleteAndRecover(running, 'events')
    }
    await expectRebuild(running, data, 80)
  })

  it.each([
    ['the same disk', async () => ({})],
    ['another disk', async () => ({ logDirs: mountDisk(128) })],
    ['S3', async () => ({ storage: (await startBucket()).spec })],
  ])('rejects the growth of a table, and shrinks the store, with the log on %s', async (_, log) => {
    const options = { data: mountDisk(32), ...(await log()) }
    const first = await start(options)
    expect(await createTable(first)).toBeGreaterThan(60)
    expect(first.broker.health().problems.join()).toContain('STORAGE_FULL')
    expect(first.broker.health().problems.join()).not.toContain('cannot be stored')
    await first.close()
    await deleteAndRecover(await start(options), 'users')
    await until(() => storeBytes(options.data) < 2 << 20, 120_000)
  })

  it('recovers after half of the znodes that fill it are deleted', async () => {
    const data = mountDisk(32)
    const running = await start({ data, zookeeperPort: 0 })
    const open = (): Promise<ZooKeeperClient> =>
      ZooKeeperClient.connect({ port: running.zookeeperPort as number })
    let zk = await open()
    const create = async (path: string): Promise<boolean> => {
      const [response] = await zk.pipeline([op.create(path, 'x'.repeat(rowBytes))])
      if (response?.error === 'ConnectionLoss') zk = await open()
      return response?.error === 'Ok'
    }
    const count = await fill(n => create(`/${n}`))
    expect(count).toBeGreaterThan(60)
    const before = storeBytes(data)
    for (let n = 0; n < count; n += 2) await zk.call(op.delete(`/${n}`))
    await until(
      () => running.broker.health().status === 'ok' && storeBytes(data) < 0.75 * before,
      120_000,
    )
    expect(await fill(n => create(`/new-${n}`), 20)).toBe(20)
  })

  it('recovers on three nodes', async () => {
    const nodes = await ThreeNodes.prepare()
    const disks = { n1: mountDisk(56), n2: mountDisk(56), n3: mountDisk(56) }
    onTestFinished(() => nodes.close())
    await nodes.startAll(node => ({ data: disks[node] }))
    const running = nodes.running.get('n1') as RunningBroker
    expect(await createTable(running, 80)).toBe(80)
    await fillLog(running)
    await deleteAndRecover(running, 'events')
  })

  it('recovers where 0.10.0 has left no space for a checkpoint', async () => {
    const data = mountDisk(100)
    await withRelease('0.10.0', async ({ cli }) => {
      const old = await startBrokerProcess({
        cli,
        data,
        args: ['--state-commit-interval-ms', '50'],
      })
      try {
        expect(await createTable(old, 200)).toBe(200)
        await fillLog(old)
      } finally {
        await old.kill('SIGKILL')
      }
    })
    const running = await start({ data })
    await deleteAndRecover(running, 'events')
    await expectRebuild(running, data, 200)
  })
})
