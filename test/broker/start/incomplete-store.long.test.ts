// Starts of real brokers on stores that lack objects or fail for a while. See also check-store.long.test.ts.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import { openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { freePort } from '../../harness/free-port.ts'
import {
  clusterSecret,
  copyPrefix,
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { errorResponse } from '../../support/loglets/s3/fake-s3.ts'

const values = Array.from({ length: 12 }, (_, i) => `value-${i}`)

function sendAll(broker: { url: string }, some: readonly string[] = values): Promise<void> {
  return withClient(broker, async client => {
    const producer = client.producer()
    for (const value of some) await producer.send('t', { value })
  })
}

async function lossOf(started: Promise<unknown>, key: string): Promise<string> {
  await expect(started).rejects.toMatchObject({
    code: 'LOG_LOST',
    message: expect.stringContaining(key),
  })
  return String(await started.catch(({ details }: LogloomError) => details.loss))
}

it('with any object absent or reverted, a start serves all records or writes nothing', async () => {
  const { s3, start } = await storageBrokers()
  const versions: [key: string, content: Buffer | undefined][] = []
  s3.before = ({ method, key }) => {
    if (method === 'PUT') versions.push([key, s3.objects.get(key)])
    return undefined
  }
  const first = await start()
  await sendAll(first, values.slice(0, 2))
  await first.broker.storeCheckpoint()
  await first.broker.sealLog()
  await sendAll(first, values.slice(2))
  const whole = new Map(s3.objects)
  s3.before = () => undefined
  await first.close()
  const last = [...whole.keys()]
    .filter(key => key.includes('/000001-') && isBlockKey(key))
    .slice(-8)
  let rejected = 0
  for (const [key, content] of versions.filter(([key]) => whole.has(key) && !last.includes(key))) {
    s3.objects.clear()
    for (const entry of whole) s3.objects.set(...entry)
    if (content === undefined) s3.objects.delete(key)
    else s3.objects.set(key, content)
    for (const readOnly of [true, false]) {
      s3.requests.length = 0
      const started = await start({ readOnly }).catch((error: LogloomError) => error)
      if (started instanceof Error) {
        rejected++
        expect(started.message).toContain(key.slice('log/'.length).replace(/\/m\/2\..*/, ''))
        expect(
          s3.requests.filter(({ method }) => method !== 'GET'),
          key,
        ).toEqual([])
      } else {
        expect(await readAll(started), key).toEqual(values)
        await started.close()
      }
    }
  }
  expect(rejected).toBeGreaterThan(20)
})

it('an incomplete copy stays unchanged until the loss is accepted by a broker that writes', async () => {
  const brokers = await storageBrokers()
  const { s3, start, spec } = brokers
  await sendAll(await start())
  copyPrefix(brokers, 'copy')
  const [key = ''] = [...s3.objects].findLast(([, bytes]) => bytes.includes('value-2')) ?? []
  s3.objects.delete(key)
  const storage = spec('copy')
  const acceptLoss = await lossOf(start({ storage }), key.slice('copy/'.length))
  const drill = await start({ storage, acceptLoss, readOnly: true })
  await expect(readAll(drill)).rejects.toMatchObject({ code: 'LOG_LOST' })
  expect(await drill.broker.verifyLog()).toMatchObject({ ok: false })
  await drill.close()
  expect(
    s3.requests.filter(({ method, key }) => method !== 'GET' && key.startsWith('copy/')),
  ).toEqual([])

  const accepted = await start({ storage, acceptLoss })
  expect(await send(accepted, 'new')).toMatchObject({ offset: 2 ** 32 + 2 })
  // A topic of this name may have been lost too.
  await withClient(accepted, client => client.admin().deleteTopic('t'))
  expect(await send(accepted, 'first')).toMatchObject({ offset: 2 ** 32 })
  await accepted.close()
  expect(await readAll(await start({ storage, acceptLoss }))).toEqual(['first'])
})

it.each([
  ['keeps its state', true, 2 ** 32 + values.length],
  ['has lost its state', false, 2 ** 32 + 2],
])('a standalone broker on etcd that %s accepts a loss', async (_, hasState, offset) => {
  const { root } = await storageBrokers()
  const etcd = await FakeEtcd.start()
  const store = openEtcdStore({ address: parseEtcdAddress(`${etcd.host}/log`), clock: nodeClock })
  onTestFinished(() => store.close().then(() => etcd.close()))
  const options = { data: join(root, 'data'), port: 0, loglet: `etcd://${etcd.host}/log` }
  const first = await startBroker(options)
  await sendAll(first)
  const key = (await store.list('0', { limit: 100 })).filter(isBlockKey).at(-10) as string
  await first.close()
  await store.remove([key])
  if (!hasState) await rm(join(options.data, 'state'), { recursive: true })
  const acceptLoss = await lossOf(startBroker(options), key)
  await (await startBroker({ ...options, acceptLoss })).close()
  await using restarted = await startBroker(options)
  expect(await send(restarted, 'new')).toMatchObject({ offset })
})

it('a cluster with its metastore on the nodes accepts a loss, whatever their states', async () => {
  const { root, s3, spec, start } = await storageBrokers()
  const nodes = ['n1', 'n2', 'n3']
  const peers = await Promise.all(
    nodes.map(async node => `${node}=ws://127.0.0.1:${await freePort()}`),
  )
  const startNode = (node: string, acceptLoss = '') =>
    start({
      storage: '',
      loglet: spec(),
      node,
      peers,
      clusterSecret,
      data: join(root, node),
      acceptLoss,
    })
  const [behind, middle, ahead] = await Promise.all([
    startNode('n1'),
    startNode('n2'),
    startNode('n3'),
  ])
  await behind.close()
  await sendAll(middle)
  await middle.close()
  const [key = ''] = [...s3.objects].find(([, bytes]) => bytes.includes('value-2')) ?? []
  s3.objects.delete(key)
  const acceptLoss = await lossOf(startNode('n2'), key.slice('log/'.length))
  await send(ahead, 'discarded')
  await ahead.close()
  for (const [i, broker] of (
    await Promise.all(nodes.map(node => startNode(node, acceptLoss)))
  ).entries())
    expect(await send(broker, 'new')).toMatchObject({ offset: 2 ** 32 + values.length + i })
})

it('log verify reports a metastore that has disappeared', async () => {
  const { s3, start } = await storageBrokers()
  const { broker } = await start()
  s3.objects.delete('log/metastore')
  const damaged = [{ kind: 'missing', detail: expect.stringContaining('metastore') }]
  expect(await broker.verifyLog()).toMatchObject({ ok: false, damaged })
})

it('accepting the loss of a tiered block keeps the later records and offsets', async () => {
  const { root, s3, spec } = await storageBrokers()
  const options = { data: join(root, 'data'), port: 0 }
  const first = await startBroker(options)
  await sendAll(first)
  await first.broker.sealLog()
  await first.broker.moveSegment(0, spec())
  await send(first, 'later')
  await first.close()
  const key = [...s3.objects.keys()].find(isBlockKey) as string
  s3.objects.delete(key)
  const acceptLoss = await lossOf(startBroker(options), key.slice('log/'.length))
  await using accepted = await startBroker({ ...options, acceptLoss })
  await expect(readAll(accepted)).rejects.toMatchObject({ code: 'LOG_LOST' })
  expect(await send(accepted, 'new')).toMatchObject({ offset: values.length + 1 })
  await accepted.broker.trimLog(accepted.broker.describeLog().segments[1]?.start ?? 0, true)
  expect(await readAll(accepted)).toEqual(['later', 'new'])
})

it.each<[string, RegExp, (other: string) => StartBrokerOptions]>([
  ['the metastore', /^/, () => ({})],
  ['the checkpoints of a read-only broker', /checkpoint-.*\/b\//, () => ({ readOnly: true })],
  ['a new standalone log', /^/, loglet => ({ storage: '', loglet })],
])('a start waits out SlowDown for %s', async (_, pattern, optionsOf) => {
  const { s3, start, spec } = await storageBrokers()
  const first = await start()
  await sendAll(first)
  await first.broker.trimLog(5, true)
  await first.close()
  let isWaiting = false
  s3.before = ({ key }) =>
    !isWaiting && pattern.test(key) ? errorResponse(503, 'SlowDown') : undefined
  const warn = (_: unknown, message: string): void => {
    isWaiting ||= message === 'waiting for the storage backend'
  }
  await start({ ...optionsOf(spec('other')), logger: { info: () => {}, warn, error: warn } })
  expect(isWaiting).toBe(true)
})
