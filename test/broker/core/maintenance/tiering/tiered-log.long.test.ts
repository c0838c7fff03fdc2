// Real brokers with tiered storage: reads, restarts during an outage, deletions that free space, and a cluster in which
// one broker moves the segments.

import { rm } from 'node:fs/promises'
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../../../client/index.ts'
import { ThreeNodes } from '../../../../support/broker/cluster/three-nodes.ts'
import { FakeTieredStorage } from '../../../../support/broker/core/maintenance/tiering/tiered-storage.ts'
import { until } from '../../../../support/until.ts'
import { useFileBroker } from '../../../file-broker.ts'

const tierTo = 'cheap://store'

async function write(client: Client, topic: string, count: number): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < count; i++) producer.enqueue(topic, { value: `${i} ${'x'.repeat(1000)}` })
  await producer.close()
}

async function countOf(client: Client, topic: string, asOf?: number): Promise<number> {
  let next = 0
  const past = asOf === undefined ? {} : { asOf }
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end', ...past }))
    expect(String(value).split(' ')[0]).toBe(`${next++}`)
  return next
}

const movedOf = async (client: Client): Promise<number> =>
  (await client.admin().describeLog()).segments.filter(({ spec }) => spec === tierTo).length

describe('a broker with tierTo', () => {
  const files = useFileBroker({
    tierTo,
    tierAfterMs: 1000,
    reclaimBytesMin: 0,
    // The default window would keep the deleted records for an hour.
    historyMs: 0,
    retentionCheckIntervalMs: 200,
  })

  it('keeps old records readable, also with asOf and after a restart, and frees its local disk', async () => {
    const tiered = new FakeTieredStorage()
    const client = await files.start({ engines: tiered.engines })
    await write(client, 't', 2000)
    const { tail } = await client.admin().describeLog()
    await until(async () => (await movedOf(client)) > 0)
    await until(async () => (await files.logBytes()) < 500_000)
    await write(client, 't2', 10)
    expect(await countOf(client, 't')).toBe(2000)
    expect(await countOf(client, 't', tail)).toBe(2000)
    await files.stop()
    const again = await files.start({ engines: tiered.engines })
    const before = tiered.reads
    expect(await countOf(again, 't')).toBe(2000)
    expect(tiered.reads).toBeGreaterThan(before)
  })

  it('starts and works while the storage is down, and reports it', async () => {
    const tiered = new FakeTieredStorage()
    const client = await files.start({ engines: tiered.engines })
    await write(client, 't', 100)
    await until(async () => (await movedOf(client)) > 0)
    await files.stop()
    tiered.isDown = true
    const again = await files.start({ engines: tiered.engines })
    await write(again, 'new', 10)
    expect(await countOf(again, 'new')).toBe(10)
    const { broker } = files.broker()
    await until(() => broker.health().problems.some(text => text.startsWith(`check ${tierTo}`)))
    tiered.isDown = false
    expect(await countOf(again, 't')).toBe(100)
  })

  it('frees the storage when a topic is deleted', async () => {
    const tiered = new FakeTieredStorage()
    const client = await files.start({ engines: tiered.engines })
    await write(client, 't', 1000)
    await until(async () => (await movedOf(client)) > 0)
    expect(tiered.bytes).toBeGreaterThan(1_000_000)
    await client.admin().deleteTopic('t')
    await until(() => tiered.bytes < 100_000)
  })

  it('frees the data of a deleted topic even if older records of another remain', async () => {
    const tiered = new FakeTieredStorage()
    const client = await files.start({ engines: tiered.engines })
    await write(client, 'kept', 300)
    await until(async () => (await movedOf(client)) > 0)
    await write(client, 'gone', 1000)
    // A slow write spans several segments.
    await until(async () => (await movedOf(client)) > 1 && tiered.bytes > 1_300_000)
    const before = tiered.bytes
    await client.admin().deleteTopic('gone')
    await until(() => tiered.bytes < before - 1_000_000)
    const { segments, trim } = await client.admin().describeLog()
    expect(trim).toBeLessThan(segments[1]?.start ?? 0)
    expect(await countOf(client, 'kept')).toBe(300)
    // The state can be rebuilt from a checkpoint and the remaining log.
    const { data } = files.broker()
    await files.stop()
    await rm(`${data}/state/store`, { recursive: true })
    const again = await files.start({ engines: tiered.engines })
    expect(await countOf(again, 'kept')).toBe(300)
    expect((await again.admin().listTopics()).map(({ topic }) => topic)).toEqual(['kept'])
  })

  it('relocates the few live batches of a sparse segment instead of keeping it', async () => {
    const tiered = new FakeTieredStorage()
    const client = await files.start({ engines: tiered.engines })
    await write(client, 'old', 300)
    await until(async () => (await movedOf(client)) > 0)
    await write(client, 'kept', 50)
    await write(client, 'gone', 1000)
    // A slow write spans several segments.
    await until(async () => (await movedOf(client)) > 1 && tiered.bytes > 1_300_000)
    const before = tiered.bytes
    await client.admin().deleteTopic('gone')
    await until(() => tiered.bytes < before - 900_000)
    expect(await countOf(client, 'kept')).toBe(50)
    expect(await countOf(client, 'old')).toBe(300)
  })

  it('frees the storage when the log is trimmed', async () => {
    const tiered = new FakeTieredStorage()
    const client = await files.start({ engines: tiered.engines })
    await write(client, 't', 1000)
    await until(async () => (await movedOf(client)) > 0)
    const { segments } = await client.admin().describeLog()
    await client.admin().trimLog(segments[0]?.end ?? 0, { force: true })
    expect(tiered.bytes).toBe(0)
    expect([...tiered.ids]).toEqual([])
  })

  it.each([
    ['memory', 'tierTo: memory does not survive a restart'],
    ['nowhere://x', 'tierTo: there is no loglet "nowhere://"'],
    ['striped', 'tierTo: "striped"'],
  ])('fails to start with tierTo=%s', async (wrong, message) => {
    await expect(files.start({ tierTo: wrong })).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining(message),
    })
  })
})

it('in a cluster one broker moves the segments, and all read them', async () => {
  const tiered = new FakeTieredStorage()
  const nodes = await ThreeNodes.prepare()
  try {
    await nodes.startAll(() => ({ engines: tiered.engines, tierTo, tierAfterMs: 1000 }))
    await nodes.withClient(client => write(client, 't', 500))
    await until(async () => (await nodes.withClient(movedOf)) > 0)
    const brokers = [...nodes.running.values()].map(({ broker }) => broker)
    const movers = () =>
      brokers.filter(({ tieringState }) => (tieringState?.movedSegments ?? 0) > 0)
    await until(() => movers().length > 0)
    expect(movers()).toHaveLength(1)
    for (const node of nodes.running.keys()) {
      const client = await nodes.connect(node)
      expect(await countOf(client, 't')).toBe(500)
      await client.close()
    }
  } finally {
    await nodes.close()
  }
})
