// Generated histories of writes, power cuts, trims, restarts and restores. The broker's record counts are compared with
// the list of the offsets that were acknowledged.

import { join } from 'node:path'
import { expect } from 'vitest'
import type { Client, ReadOptions } from '../../../client/index.ts'
import { Rng } from '../../simulation/world.ts'
import { run } from '../../support/broker/cli/cli-process.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { cutPower, type StoredBroker, storedBroker } from '../../support/broker/data-copies.ts'
import { testSeed } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const jumpSizes = [1, 3, 1000, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 32]

async function cli({ url }: StoredBroker, ...args: readonly string[]): Promise<string> {
  const result = await run([...args, '--url', url])
  expect(result.code, result.stderr).toBe(0)
  expect(result.stderr).not.toContain('unreadable')
  return result.stdout
}

/** Restores a snapshot of `source`, which it closes, into a new broker. */
export async function restore(source: StoredBroker, offsetJump: number): Promise<StoredBroker> {
  const file = join(temporaryDirectory(), 'all.snapshot')
  await cli(source, 'snapshot', 'create', file)
  await source.close()
  const target = await storedBroker({ loglet: 'file' })
  const output = await cli(target, 'snapshot', 'restore', file, '--offset-jump', String(offsetJump))
  expect(output).toMatch(new RegExp(`^JUMP +${offsetJump}$`, 'm'))
  return target
}

async function readOffsets(
  client: Client,
  options: Pick<ReadOptions, 'from' | 'until' | 'keyPrefix'>,
): Promise<readonly number[]> {
  const offsets: number[] = []
  const onGap: ReadOptions['onGap'] = gap => expect(gap.cause).toBe('power-cut')
  const defaults = { partition: 0, until: 'end', onLost: 'skip', onGap } as const
  for await (const { offset } of client.read('t', { ...defaults, ...options })) offsets.push(offset)
  return offsets
}

async function compare(client: Client, offsets: readonly number[], rng: Rng): Promise<void> {
  const admin = client.admin()
  const { length } = offsets
  const {
    startOffset = 0,
    endOffset = 0,
    skipped = 0,
  } = (await admin.describeTopic('t')).partitions[0] ?? {}
  expect(endOffset - startOffset - skipped).toBe(length)
  expect(await admin.listTopics()).toContainEqual(
    expect.objectContaining({ topic: 't', records: length }),
  )
  for (let last = 1; last <= length + 1; last++) {
    const from = { last }
    const at = rng.int(length)
    const until = offsets[at] as number
    expect(await readOffsets(client, { from })).toEqual(offsets.slice(-last))
    expect(await readOffsets(client, { from, keyPrefix: 'k' })).toEqual(offsets.slice(-last))
    expect(await readOffsets(client, { from, until })).toEqual(offsets.slice(0, at).slice(-last))
    const shift = rng.pick([last, -last])
    await admin.resetOffsets('g', { topics: ['t'], to: until })
    await admin.resetOffsets('g', { to: { shift } })
    const lag = offsets.slice(Math.max(0, at + shift)).length
    expect(await admin.describeGroup('g')).toMatchObject({ partitions: [{ lag }] })
  }
}

/** Generates the history with this number, and checks the counts after each of its events. */
export async function checkHistory(history: number): Promise<void> {
  const rng = new Rng(testSeed * 100 + history)
  let broker = await storedBroker()
  let offsets: number[] = []
  const write = (count: number): Promise<void> =>
    withClient(broker, async client => {
      await client.table('rows').put('k', 'v')
      const records = Array.from({ length: count }, () => ({ topic: 't', key: 'k', value: 'v' }))
      for (const { offset } of await client.producer().sendBatch(records)) offsets.push(offset)
    })
  const check = (): Promise<void> => withClient(broker, client => compare(client, offsets, rng))
  // A snapshot must not take the jumps of a table for unreadable rows.
  await withClient(broker, client => client.admin().createTable('rows'))
  await write(3)
  for (let cuts = 0; cuts < 4; cuts++) {
    const settings = { offsetJump: rng.pick(jumpSizes) }
    broker = await storedBroker({ data: await cutPower(broker), settings })
    await write(rng.int(4))
    await check()
  }
  const kept = 1 + rng.int(offsets.length)
  const trimmed = await cli(
    broker,
    'topic',
    'trim',
    't',
    '--before',
    `-${kept}`,
    '--format',
    'json',
  )
  expect(JSON.parse(trimmed)).toMatchObject({ partitions: [{ deleted: offsets.length - kept }] })
  offsets = offsets.slice(-kept)
  await check()

  const end = broker.broker.topicByName('t')?.partitions[0]?.next ?? 0
  const offsetJump = rng.pick(jumpSizes)
  broker = await restore(broker, offsetJump)
  await write(1)
  expect(offsets.at(-1)).toBe(end + offsetJump)
  await broker.close()
  broker = await storedBroker({ data: broker.data, loglet: 'file' })
  await check()
}
