// Whole nodes that start from a checkpoint: on the storage backend, or on another node.

import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import type { Client } from '../../../client/index.ts'
import {
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'
import { SharedBackend } from './shared-backend.ts'

async function prepare(): Promise<ThreeNodes> {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  return nodes
}

function onBackend({ engines }: SharedBackend): StartBrokerOptions {
  return { engines, metastore: 'shared://a/meta', loglet: 'shared://a/log', roles: ['broker'] }
}

async function startAll(nodes: ThreeNodes, options: StartBrokerOptions): Promise<void> {
  await nodes.startAll(() => options)
}

async function trimAll(client: Client): Promise<void> {
  const admin = client.admin()
  await admin.trimLog((await admin.describeLog()).tail, { force: true })
}

async function produceMegabytes(client: Client, count: number): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < 2 * count; i++) await producer.send('large', { value: randomBytes(500_000) })
}

it('a trimmed log on a backend survives the loss of all directories', async () => {
  const nodes = await prepare()
  const options = onBackend(new SharedBackend())
  await startAll(nodes, options)
  await nodes.withClient(async client => {
    await client.producer().send('t', { value: 'trimmed' })
    await trimAll(client)
    await client.producer().send('t', { value: 'kept' })
  })
  await nodes.stopAll()
  for (const node of nodeNames) await rm(nodes.data(node), { recursive: true })
  await nodes.startAll(() => options)
  for (const node of nodes.running.values()) expect(await readAll(node)).toEqual(['kept'])
})

it('a new broker does not download a log that was never trimmed', async () => {
  const { s3, start } = await storageBrokers()
  const first = await start()
  await withClient(first, client => produceMegabytes(client, 6))
  await first.broker.storeCheckpoint()
  await first.close()
  let downloaded = 0
  s3.after = ({ method, key, headers }) => {
    const size = method === 'GET' ? (s3.objects.get(key)?.length ?? 0) : 0
    const [, from = 0, to = size] = /(\d+)-(\d+)/.exec(headers.range ?? '') ?? []
    downloaded += Math.min(size, Number(to)) - Number(from)
    return undefined
  }
  const second = await start()
  await send(second, 'new')
  expect(second.broker.logBytes.live).toBeGreaterThan(6e6)
  expect(downloaded).toBeLessThan(2e6)
})

it('a new node of a native cluster loads the state of another instead of replaying', async () => {
  const nodes = await prepare()
  await nodes.startAll()
  await nodes.stop('n3')
  await nodes.withClient(client => produceMegabytes(client, 6))
  await rm(`${nodes.data('n3')}/state`, { recursive: true })
  const info = vi.fn()
  await nodes.start('n3', { logger: { info, warn: () => {}, error: () => {} } })
  expect(info).toHaveBeenCalledWith(
    expect.objectContaining({ source: 'node', start: 0 }),
    'state loaded from a checkpoint',
  )
})

it('checkpoints leave the backend only once a majority of the brokers has one', async () => {
  const nodes = await prepare()
  const { engines } = new SharedBackend()
  const options = { engines, metastore: 'shared://a/meta', loglet: 'shared://a/log' }
  await startAll(nodes, options)
  await nodes.withClient(async client => {
    const admin = client.admin()
    await client.producer().send('t', { value: 'trimmed' })
    await trimAll(client)
    await client.producer().send('t', { value: 'kept' })
    expect((await admin.describeLog()).checkpoints).toHaveLength(2)
    const { sealed } = await admin.switchLog('native')
    await admin.moveSegment(sealed.index, 'native')
  })
  const hasLeft = (log: unknown): boolean => !JSON.stringify(log).includes('shared://')
  await until(() =>
    [...nodes.running.values()].every(({ broker }) => hasLeft(broker.describeLog())),
  )
  await nodes.stop('n1')
  await rm(`${nodes.data('n1')}/state`, { recursive: true })
  await nodes.start('n1', options)
  expect(await readAll(nodes.running.get('n1') ?? { url: '' })).toEqual(['kept'])
})

it('a running broker that a trim overtakes restarts from a checkpoint, on the same port', async () => {
  const nodes = await prepare()
  const backend = new SharedBackend()
  const options = onBackend(backend)
  const cutOff = new SharedBackend(backend)
  const onFatal = vi.fn()
  await startAll(nodes, options)
  for (const node of ['n2', 'n3'] as const) await nodes.stop(node)
  // With other addresses it cannot reach the first node, so no trim waits for it.
  const peers = (await prepare()).peersOf(...nodeNames)
  await nodes.start('n2', { ...onBackend(cutOff), peers, onFatal })
  const [first, behind] = [...nodes.running.values()]
  if (first === undefined || behind === undefined) throw new Error('no brokers')
  const { broker } = behind
  cutOff.isDown = true
  await withClient(first, async client => {
    for (const value of ['a', 'b']) await client.producer().send('t', { value })
    await trimAll(client)
    await client.producer().send('t', { value: 'kept' })
  })
  cutOff.isDown = false
  await until(() => behind.broker !== broker)
  expect(await readAll(behind)).toEqual(['kept'])
  expect(onFatal).not.toHaveBeenCalled()
})
