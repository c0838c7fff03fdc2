// Checkpoints on a storage backend: when they are stored, what they allow a trim, and what happens when they fail.

import { expect, it, vi } from 'vitest'
import { removedKey } from '../../../../loglets/block/keys.ts'
import { decodeChain, encodeChain, logletsOf } from '../../../../loglets/chain.ts'
import { ownLogletOf } from '../../../../loglets/checkpoint-record.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { logletsIn } from '../../../simulation/sim-block-store.ts'
import {
  accessDenied,
  bucketSpec,
  createTopics,
  produce,
  readAll,
  type SimBroker,
  SimBucket,
} from './sim-bucket.ts'

/** Writes the records a, b and c, and trims the first. */
async function startTrimmed(
  bucket: SimBucket,
  ...options: Parameters<SimBucket['start']>
): Promise<SimBroker> {
  const node = await bucket.start(...options)
  await produce(node, 'a')
  const { applied } = node.broker
  await produce(node, 'b')
  expect(await node.broker.trimLog(applied, true)).toBe(applied)
  await produce(node, 'c')
  return node
}

function corrupt(bucket: SimBucket, { log }: SimBroker, index: number): void {
  const { id } = ownLogletOf(log.checkpoints.kept.at(index) as never)
  const blocks = [...bucket.storeOf().objects].filter(([key]) => key.startsWith(`${id}/b/`))
  for (const [, block] of blocks) if (block.length > 200) block.subarray(-20).fill(0)
}

const specsOf = ({ log }: SimBroker): readonly string[] =>
  log.checkpoints.kept.map(({ spec }) => spec)

it('limits every kind of trim to the older checkpoint', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start()
    const { broker, log } = node
    await produce(node, 'a')
    await broker.storeCheckpoint()
    const older = broker.applied
    await produce(node, 'b')
    await broker.sealLog()
    expect((await log.modify(0, bucketSpec, { isTrimmed: true })).installed).toBe(false)
    expect(await log.prefixTrim(lsn(broker.applied))).toBe(older)
    expect((await log.truncate()).segments).toHaveLength(2)
    expect(await readAll(node)).toHaveLength(2)
  }))

it('falls back to the older checkpoint if the newest is corrupt, and replaces both', () =>
  SimBucket.run(async bucket => {
    const sizes = { checkpointSizes: { fileBytes: 1 << 20, sweepBytesMin: 1 << 20 } }
    const first = await startTrimmed(bucket, sizes)
    first.process.kill()
    corrupt(bucket, first, -1)
    const second = await bucket.start(sizes)
    expect(second.warnings).toEqual(['cannot read a checkpoint'])
    expect(await readAll(second)).toEqual(['1:b', '2:c'])
    await bucket.until(() => second.log.checkpoints.kept[0]?.applied === second.broker.applied)
    expect(await second.broker.verifyLog()).toMatchObject({ ok: true })
  }))

it('starts from a checkpoint that was stored after it read the chain', () =>
  SimBucket.run(async bucket => {
    const first = await bucket.start()
    await produce(first, 'a')
    let paused: SimBroker['process'] | undefined
    bucket.onRequest = ({ key, process }) => {
      if (process === first.process || key === 'metastore' || paused !== undefined) return
      paused = process
      process.pause()
    }
    const starting = bucket.start({ nodeId: 'n2' })
    await bucket.until(() => paused !== undefined)
    const { applied } = first.broker
    await produce(first, 'b')
    await first.broker.trimLog(applied, true)
    first.process.kill()
    paused?.resume()
    expect(await readAll(await starting)).toEqual(['1:b'])
  }))

it('names the backend if no checkpoint is readable', () =>
  SimBucket.run(async bucket => {
    const first = await startTrimmed(bucket)
    first.process.kill()
    for (const index of [0, 1]) corrupt(bucket, first, index)
    await expect(bucket.start()).rejects.toMatchObject({
      code: 'STATE_BEHIND',
      message: expect.stringContaining(`restore the checkpoints on ${bucketSpec}`),
    })
  }))

it('reports a corrupt checkpoint in verify, although this broker has read it before', () =>
  SimBucket.run(async bucket => {
    const node = await startTrimmed(bucket)
    expect(await node.broker.verifyLog()).toMatchObject({ ok: true })
    corrupt(bucket, node, -1)
    expect(await node.broker.verifyLog()).toMatchObject({ damaged: [{ kind: 'checkpoint' }] })
    await bucket.until(async () => (await node.broker.verifyLog()).ok)
  }))

it('records no checkpoint that reads back wrong', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start()
    await produce(node, 'a')
    bucket.onRequest = ({ kind, key }) => {
      const block = bucket.storeOf().objects.get(key)
      if (kind === 'get' && key.startsWith('checkpoint-') && (block?.length ?? 0) > 200)
        block?.subarray(-20).fill(0)
    }
    await expect(node.broker.trimLog(node.broker.applied, true)).rejects.toThrow(/corrupt/)
    expect(node.broker.describeLog()).not.toHaveProperty('checkpoints')
    expect(node.log.trimPoint).toBe(0)
  }))

it('blocks the trim and reports it while uploads fail, then cleans up', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start()
    const { broker, log } = node
    await produce(node, 'a')
    bucket.onRequest = ({ kind, key }) => {
      if (kind === 'create' && /^checkpoint-.*\/b\//.test(key)) throw accessDenied()
    }
    await expect(broker.trimLog(broker.applied, true)).rejects.toMatchObject({
      code: 'LOG_UNAVAILABLE',
    })
    await bucket.until(() => broker.health().status === 'degraded')
    expect(broker.health().problems).toEqual([
      expect.stringMatching(/cannot be trimmed.*access is denied/),
    ])
    expect(log.trimPoint).toBe(0)
    bucket.onRequest = () => {}
    await bucket.until(() => broker.health().status === 'ok' && log.chain.notes?.length === 0)
    expect(logletsIn(bucket.storeOf())).toEqual(
      logletsOf(log.chain)
        .map(({ id }) => id)
        .sort(),
    )
  }))

it('uploads only the files that changed, and deletes those that no checkpoint needs', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start({ checkpointSizes: { fileBytes: 4096, sweepBytesMin: 1024 } })
    const { broker, log } = node
    await createTopics(broker, ...Array.from({ length: 100 }, (_, i) => `topic-${i}`))
    await broker.storeCheckpoint()
    const [full] = log.checkpoints.kept
    expect(log.checkpoints.uploadedBytes).toBeLessThan(1.5 * (full?.bytes ?? 0))
    const firstId = full?.loglets[0]?.id ?? ''
    let rounds = 0
    for (; logletsOf(log.chain).some(({ id }) => id === firstId); rounds++) {
      await produce(node, 'x')
      await broker.storeCheckpoint()
    }
    expect(rounds).toBeGreaterThan(1)
    await bucket.until(() => !logletsIn(bucket.storeOf()).includes(firstId))
    node.process.kill()
    const next = await bucket.start()
    expect(next.broker.replayed.hash).toBe(broker.stateHash().hash)
  }))

it('stores checkpoints as the log grows and at shutdown, and none while it is idle', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start({ settings: { reclaimBytesMin: 2 << 20 } })
    const large = 'x'.repeat(1 << 19)
    await produce(node, ...Array(17).fill(large))
    await bucket.until(() => node.log.checkpoints.kept.length === 1)
    expect(node.broker.checkpointStats?.lagBytes).toBe(0)
    await bucket.driver.sleep(2000)
    bucket.requests.length = 0
    await bucket.driver.sleep(50_000)
    expect(bucket.requests).toEqual([])
    await produce(node, ...Array(9).fill(large))
    await node.broker.close()
    bucket.requests.length = 0
    const next = await bucket.start()
    expect(next.broker.topicByName('t')?.partitions[0]?.next).toBe(26)
    expect(next.broker.describeLog().checkpoints?.at(-1)?.applied).toBe(
      next.broker.replayed.applied,
    )
  }))

it('stores a checkpoint after many small entries', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start()
    await produce(node, ...Array(1000).fill('x'))
    await bucket.until(() => node.log.checkpoints.kept.length === 1)
  }))

it('keeps them in the tiered storage for a log on etcd, and otherwise on the brokers', async () => {
  await SimBucket.run(async bucket => {
    const node = await startTrimmed(bucket, { spec: 'etcd://a', settings: { tierTo: bucketSpec } })
    expect(specsOf(node)).toEqual([bucketSpec, bucketSpec])
  })
  await SimBucket.run(async bucket => {
    expect(specsOf(await startTrimmed(bucket, { spec: 'etcd://a' }))).toEqual([])
  })
})

it('stores the first ones for a log that was trimmed before', () =>
  SimBucket.run(async bucket => {
    const first = await startTrimmed(bucket, { spec: 'etcd://a' })
    await first.broker.switchLog(bucketSpec)
    await bucket.until(() => specsOf(first).length === 2)
    first.process.kill()
    expect(await readAll(await bucket.start())).toEqual(['1:b', '2:c'])
  }))

it('leaves nothing on a backend that the log has moved away from', () =>
  SimBucket.run(async bucket => {
    const node = await startTrimmed(bucket, { settings: { shared: true } })
    await node.broker.switchLog('s3://other')
    await node.broker.moveSegment(0, 's3://other')
    expect(logletsIn(bucket.storeOf())).toEqual([])
    expect(JSON.stringify(await bucket.chain())).not.toContain(bucketSpec)
    node.process.kill()
    expect(await readAll(await bucket.start())).toEqual(['1:b', '2:c'])
  }))

it('fails the late record of a broker whose session has ended', () =>
  SimBucket.run(async bucket => {
    const settings = { shared: true, stampEveryMs: 100, sessionTimeoutMs: 500 }
    const leader = await bucket.start({ settings })
    const slow = await bucket.start({ settings, nodeId: 'n2' })
    await produce(leader, 'a')
    // Pause it when its upload is verified, just before the record.
    let id = ''
    bucket.onRequest = ({ kind, key, process }) => {
      if (process !== slow.process) return
      if (key.startsWith('checkpoint-')) id ||= key.split('/')[0] as string
      if (kind === 'get' && key.startsWith(`${id}/b/`)) process.pause()
    }
    const stored = slow.broker.storeCheckpoint().catch((error: unknown) => error)
    await bucket.until(() => id !== '' && !logletsIn(bucket.storeOf()).includes(id))
    bucket.onRequest = () => {}
    slow.process.resume()
    await stored
    expect(JSON.stringify((await bucket.chain()).checkpoints ?? [])).not.toContain(id)
  }))

it('writes and deletes nothing once another process has taken over', () =>
  SimBucket.run(async bucket => {
    const ownership = { logId: () => 'log', isCopy: () => false, isTakingOver: false }
    const node = await startTrimmed(bucket, { ownership })
    await node.broker.storeCheckpoint()
    await produce(node, 'd')
    const store = bucket.storeOf()
    // The marker of a takeover by a copy of the data directory.
    for (const [key, bytes] of store.objects)
      if (key.includes('/m/2.')) await store.put(key.replace(/^[^/]+/, 'owner-log-1'), [bytes])
    bucket.requests.length = 0
    await expect(node.broker.trimLog(node.broker.applied, true)).rejects.toMatchObject({
      code: 'DATA_DIR_FOREIGN',
    })
    await bucket.driver.sleep(5000)
    const changes = bucket.requests.filter(({ kind }) =>
      ['create', 'remove', 'write'].includes(kind),
    )
    expect(changes.filter(({ key }) => !key.startsWith('000000-'))).toEqual([])
  }))

it('rejects a chain with a malformed checkpoint', () =>
  SimBucket.run(async bucket => {
    const { chain } = (await startTrimmed(bucket)).log
    expect(decodeChain(encodeChain(chain))).toEqual(chain)
    const malformed = encodeChain({ ...chain, checkpoints: [{ applied: 1 } as never] })
    expect(() => decodeChain(malformed)).toThrow(/invalid list of checkpoints/)
  }))

it('stores a checkpoint under a new id if another broker removes its reserved loglet first', () =>
  SimBucket.run(async bucket => {
    const node = await bucket.start()
    await produce(node, 'a')
    const store = bucket.storeOf()
    const create = store.create.bind(store)
    let removed: string | undefined
    vi.spyOn(store, 'create').mockImplementation(async (key, bytes) => {
      if (removed === undefined && key.startsWith('checkpoint-')) {
        removed = key.slice(0, key.indexOf('/'))
        await create(removedKey(removed), [])
      }
      return create(key, bytes)
    })
    await node.broker.storeCheckpoint()
    const ids = node.log.checkpoints.kept.map(record => ownLogletOf(record).id)
    expect(removed).toBeDefined()
    expect(ids).toHaveLength(2)
    expect(ids).not.toContain(removed)
  }))

it('deletes the checkpoints that it has replaced, although the maintenance leader is not notified', () =>
  SimBucket.run(async bucket => {
    await bucket.start()
    const follower = await bucket.start({ nodeId: 'n2' })
    const ids = new Set<string>()
    for (const value of ['a', 'b', 'c']) {
      await produce(follower, value)
      await follower.broker.storeCheckpoint()
      for (const record of follower.log.checkpoints.kept) ids.add(ownLogletOf(record).id)
    }
    for (const { id } of logletsOf(follower.log.chain)) ids.delete(id)
    expect(ids.size).toBeGreaterThan(0)
    await bucket.until(() => !logletsIn(bucket.storeOf()).some(id => ids.has(id)))
  }))
