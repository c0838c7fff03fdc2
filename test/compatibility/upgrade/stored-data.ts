// Data from earlier releases opens intact (records, rows, offsets, groups, keys, ACLs and quotas) and stays usable.
// write-fixture.ts wrote the fixtures on another machine.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import type { Connection } from '../../../client/connection/connection.ts'
import { connect } from '../../../client/index.ts'
import { encodeBatch } from '../../../wire/index.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { type Contents, contentsOf } from './contents.ts'
import { deliveries, type Expected } from './fixture.ts'
import { afterDowntime } from './fixture-clock.ts'
import { kafkaStateOf } from './kafka-state.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))

/** The fixtures' folders, the oldest first. */
export const formats: readonly string[] = readdirSync(fixtures)
  .filter(name => name.startsWith('format-'))
  .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))

const expectedOf = (format: string, name: string): Expected =>
  JSON.parse(readFileSync(join(fixtures, format, `${name}.json`), 'utf8')) as Expected

/** From format 20 on, the topic has a key index. A prefix is found without it. */
async function expectKeyRead(url: string): Promise<void> {
  const client = await connect(url)
  const read = async (filter: { key: string } | { keyPrefix: string }): Promise<string[]> => {
    const found: string[] = []
    for await (const { partition, offset } of client.read('orders', {
      ...filter,
      from: 'beginning',
      until: 'end',
    }))
      found.push(`${partition}@${offset}`)
    return found.sort()
  }
  const [indexed, scanned] = [
    await read({ key: 'customer 1' }),
    await read({ keyPrefix: 'customer 1' }),
  ]
  await client.close()
  expect(indexed).not.toEqual([])
  expect(indexed).toEqual(scanned)
}

/** Declares the tests of one format, inside a `describe`. */
export function testStoredData(format: string): void {
  const scene = useSnapshotFixture()

  /** The records are as old as the fixture, so retention must not delete them. */
  const open = (data: string, more = {}): Promise<RunningBroker> =>
    scene.broker({ data, logRetentionMs: -1, ...afterDowntime, ...more })

  function unpack(name: string): { data: string; expected: Expected } {
    const data = join(scene.directory, name)
    mkdirSync(data)
    execFileSync('tar', ['-xzf', join(fixtures, format, `${name}.tar.gz`), '-C', data])
    return { data, expected: expectedOf(format, name) }
  }

  describe.each(['closed', 'killed'])('of a broker that was %s', name => {
    it('opens intact, accepts writes, and survives a restart', async () => {
      const { data, expected } = unpack(name)
      const first = await open(data)
      expect(await contentsOf(first.url)).toEqual(expected.contents)
      await expectKafkaState(first.url, expected)
      await expectKeyRead(first.url)
      await connected(first.url, async connection => {
        await resumeProducer(connection, expected)
        await resumeQueue(connection)
        if (expected.member !== undefined) await rejoin(connection, expected)
        if (expected.lease !== undefined) await endLease(connection, expected.lease)
      })
      await append(first.url, expected.contents)
      const then = await contentsOf(first.url)
      for (const [topic, records] of Object.entries(expected.contents.records))
        expect(then.records[topic]).toEqual(expect.arrayContaining([...records]))
      await first.close()
      const second = await open(data)
      expect(await contentsOf(second.url)).toEqual(then)
    })

    it('rebuilds the same state from the checkpoint and the log', async () => {
      const { data, expected } = unpack(name)
      // The first release wrote no checkpoint after a lost range; this build writes one when it finds none.
      if (!existsSync(join(data, 'state/checkpoints'))) await (await open(data)).close()
      rmSync(join(data, 'state/store'), { recursive: true })
      const { url } = await open(data)
      expect(await contentsOf(url)).toEqual(expected.contents)
      await expectKafkaState(url, expected)
    })

    it('keeps its permissions', async () => {
      const { data, expected } = unpack(name)
      const { url } = await open(data, { authentication: 'required' })
      const alice = await connect(url, { token: expected.apiKey })
      scene.open.push(alice)
      const read = alice.read('orders', { from: 'beginning', until: 'end' })
      let records = 0
      for await (const _ of read) records++
      expect(records).toBe(expected.contents.records['orders']?.length)
      const refused = alice.producer().send('orders', { value: 'no' })
      await expect(refused).rejects.toMatchObject({ code: 'AUTHORIZATION_FAILED' })
    })
  })

  it('restores its snapshot', async () => {
    const expected = expectedOf(format, 'closed')
    const { contents, producer } = expected
    const { url } = await scene.broker({ loglet: 'memory', logRetentionMs: -1 })
    await connected(url, async connection => {
      const path = join(fixtures, format, 'whole.snapshot')
      const { outcome } = await restoreSnapshot(connection, path, { security: true })
      expect(outcome).toBe('restored')
      expect(await contentsOf(url)).toEqual(contents)
      await expectKafkaState(url, expected)
      const { transactionalId, id, epoch } = producer
      const { producerId, producerEpoch } = await connection.call('initProducer', {
        transactionalId,
      })
      expect(producerId).toBe(id)
      expect(producerEpoch).toBeGreaterThan(epoch)
    })
  })
}

async function expectKafkaState(url: string, { kafkaState }: Expected): Promise<void> {
  if (kafkaState !== undefined) expect(await kafkaStateOf(url)).toEqual(kafkaState)
}

/** A producer resends its last batch, gets the original response, and continues. */
async function resumeProducer(connection: Connection, { producer }: Expected): Promise<void> {
  const { id, epoch, last, nextSequence, transactionalId } = producer
  const send = async (batch: Uint8Array): Promise<unknown> =>
    (await connection.call('produce', { topic: 'paid', partition: 0, batch }))['offset']
  expect(await send(Buffer.from(last.batch, 'base64'))).toBe(last.offset)
  const next = { producerId: id, producerEpoch: epoch, baseSequence: nextSequence }
  const batch = encodeBatch([{ value: 'next' }], { now: 1, producer: next })
  expect(await send(batch)).toBeGreaterThan(last.offset)
  const renewed = await connection.call('initProducer', { transactionalId })
  // The fixture is a copy, whose original may have issued later epochs.
  expect(renewed['producerId']).toBe(id)
  expect(renewed['producerEpoch']).toBeGreaterThan(epoch)
  await expect(send(batch)).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
}

/** Locks and delays have expired; finished records are not redelivered. From format 18, the topic starts at 2³². */
async function resumeQueue(connection: Connection): Promise<void> {
  const found: number[][] = []
  while (found.length < deliveries.length) {
    const fetched = await connection.call('shareFetch', { group: 'workers', memberId: 'm2' })
    for (const { acquired } of fetched['records'] as { acquired: [number, number, number][] }[])
      for (const [offset, count, delivery] of acquired)
        for (let i = 0; i < count; i++) found.push([(offset % 2 ** 32) + i, delivery])
  }
  expect(found.sort(([a = 0], [b = 0]) => a - b)).toEqual(deliveries)
}

/** A member rejoins after its broker stopped, and gets its previous assignment. */
async function rejoin(connection: Connection, { member, contents }: Expected): Promise<void> {
  const joined = await connection.call('joinGroup', { ...member, topics: ['orders'] })
  const assigned = joined['assigned'] as { partition: number; offset: number }[]
  const committed = contents.dumped.groups['live'] as string[]
  expect(assigned.length).toBe(committed.length)
  for (const { partition, offset } of assigned)
    expect(committed.some(row => row.startsWith(`["orders",${partition},${offset},`))).toBe(true)
}

/** A lease is still live, and its row ends with it. */
async function endLease(connection: Connection, lease: string): Promise<void> {
  await connection.call('renewLease', { lease })
  await connection.call('endLease', { lease })
  const { rows } = await connection.call('lookup', { table: 'stock', key: 'leased' })
  expect(rows).toEqual([])
}

async function append(url: string, { records }: Contents): Promise<void> {
  const client = await connect(url)
  const producer = client.producer()
  for (const topic of Object.keys(records)) await producer.send(topic, { key: 'k', value: 'new' })
  await client.close()
}
