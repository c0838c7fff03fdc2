// The SDK starts a restore, and follows it for as long as it runs.
//
// Areas: broker/service/undo

import { describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../broker/index.ts'
import { type Client, connect, type RestoreOptions, topic } from '../../client/index.ts'
import { ThreeNodes } from '../support/broker/cluster/three-nodes.ts'
import { holdRestore, untilHeld } from '../support/broker/service/undo/held-restore.ts'
import { valuesOf } from '../support/broker/service/undo/undo-scene.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { until } from '../support/until.ts'

const historyMs = 3_600_000

async function start(options: StartBrokerOptions = { loglet: 'memory' }): Promise<RunningBroker> {
  const running = await startBroker({ port: 0, historyMs, ...options })
  onTestFinished(() => running.close())
  return running
}

async function clientOf(urls: string | string[], requestTimeoutMs = 30_000): Promise<Client> {
  const client = await connect(urls, { balance: false, retryBackoffMaxMs: 100, requestTimeoutMs })
  onTestFinished(() => client.close())
  return client
}

it('takes the moment as an event, a time or a position', async () => {
  const running = await start()
  const client = await clientOf(running.url)
  const admin = client.admin()
  await client.producer().send('orders', { value: 'a' })
  const position = await client.snapshot()
  const { timestamp } = await client.producer().send('orders', { value: 'b' })
  await until(() => running.broker.now > timestamp + 1)
  await client.producer().send('orders', { value: 'c' })
  await admin.deleteTopic('orders')
  const topics = [topic('orders')]
  await admin.restore({ asOf: position, topics, rename: { orders: 'one' } })
  await admin.restore({ asOf: new Date(timestamp + 1), topics, rename: { orders: 'two' } })
  const { events } = await admin.describeHistory({ topic: topic('orders') })
  await admin.restore({ before: events[0]?.id ?? 0, ...events[0]?.restore })
  expect(await Promise.all(['one', 'two', 'orders'].map(name => valuesOf(client, name)))).toEqual([
    ['a'],
    ['a', 'b'],
    ['a', 'b', 'c'],
  ])
  expect((await admin.listRestores()).map(({ id, outcome }) => [id, outcome])).toEqual([
    [3, 'restored'],
    [2, 'restored'],
    [1, 'restored'],
  ])
})

it('rejects options that would restore something else than was meant', async () => {
  const admin = (await clientOf((await start()).url)).admin()
  const rejected: readonly (readonly [unknown, string])[] = [
    [undefined, 'options must be an object'],
    [{ topics: ['a'] }, 'either before or asOf'],
    [{ before: 1, asOf: 1 }, 'either before or asOf'],
    [{ event: 1 }, 'no option event: use before'],
    [{ before: 1, topic: 'a' }, 'no option topic: use topics'],
    [{ before: '1' }, 'before must be the id of an event'],
    [{ before: new Date() }, 'before must be the id of an event'],
    [{ asOf: '-10m' }, 'asOf must be a Date or a log position'],
    [{ asOf: new Date(Number.NaN) }, 'the date is invalid'],
    [{ before: 1, topics: undefined }, 'topics is undefined'],
    [{ before: 1, topics: [] }, 'select nothing'],
    [{ before: 1, topics: 'a' }, 'topics'],
    [{ before: 1, rename: undefined }, 'rename is undefined'],
    [{ before: 1, dryRun: 'yes' }, 'dryRun must be true or false'],
    [{ before: 1, onProgress: true }, 'onProgress must be a function'],
    [{ before: 1, timeoutMs: 'soon' }, 'timeoutMs'],
  ]
  for (const [options, message] of rejected)
    await expect(admin.restore(options as RestoreOptions)).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringContaining(message),
    })
  expect(await admin.listRestores()).toEqual([])
})

describe('a running restore', () => {
  async function setUp(options?: StartBrokerOptions) {
    const running = await start(options)
    const client = await clientOf(running.url)
    return { running, client, admin: client.admin(), ...(await holdRestore(running, client)) }
  }

  it('outlasts an abort and a timeout, and the same call follows it again', async () => {
    const { admin, before, client, release } = await setUp()
    const aborted = new AbortController()
    const reason = new Error('enough')
    const waiting = admin.restore({ before, signal: aborted.signal })
    const id = await untilHeld(admin)
    aborted.abort(reason)
    await expect(waiting).rejects.toBe(reason)
    await expect(admin.restore({ before, timeoutMs: 100 })).rejects.toMatchObject({
      code: 'TIMEOUT',
    })
    const stages: string[] = []
    const again = admin.restore({ before, onProgress: ({ stage }) => stages.push(stage) })
    await until(() => stages.includes('appending'))
    await release()
    expect(await again).toMatchObject({ id, outcome: 'restored', topics: [{ appended: 1 }] })
    expect(await valuesOf(client, 'held')).toEqual(['old', 'new'])
  })

  it('can be cancelled, which admits the waiting producers and leaves nothing hidden', async () => {
    const { running, admin, before, client, release } = await setUp()
    const waiting = admin.restore({ before }).catch((error: unknown) => error)
    const id = await untilHeld(admin)
    const sending = client.producer().send('held', { value: 'later' })
    expect(await admin.cancelRestore(id)).toMatchObject({ id, outcome: 'cancelled' })
    expect(await waiting).toMatchObject({ code: 'CONFLICT', details: { restoreId: id } })
    await sending
    await release()
    expect([...running.broker.hiddenTopics()]).toEqual([])
    expect(await valuesOf(client, 'held')).toEqual(['new', 'later'])
    const { id: next } = await admin.restore({ before })
    expect(await admin.cancelRestore(next)).toMatchObject({ outcome: 'restored' })
    expect(await valuesOf(client, 'held')).toEqual(['old', 'new', 'later'])
    await expect(admin.cancelRestore(next + 1)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  })

  it('is followed through an outage that is longer than the request timeout', async () => {
    const data = temporaryDirectory()
    const { running, admin, before, client, release } = await setUp({ data })
    const reasons: unknown[] = []
    const waiting = (await clientOf(running.url, 1000))
      .admin()
      .restore({ before, timeoutMs: 600_000, onProgress: ({ reason }) => reasons.push(reason) })
    await untilHeld(admin)
    await running.close()
    await until(() => reasons.some(each => String(each).includes('does not respond')))
    await start({ data, port: running.port })
    await release()
    expect(await waiting).toMatchObject({ outcome: 'restored' })
    expect(await valuesOf(client, 'held')).toEqual(['old', 'new'])
  })

  it('has an unknown outcome once the log has lost it', async () => {
    const { running, admin, before } = await setUp()
    const waiting = admin.restore({ before }).catch((error: unknown) => error)
    await untilHeld(admin)
    await running.close()
    await start({ loglet: 'memory', port: running.port })
    expect(await waiting).toMatchObject({ code: 'OUTCOME_UNKNOWN', details: { restoreId: 1 } })
  })

  it('is no longer followed once the client is closed', async () => {
    const { admin, before, client } = await setUp()
    const waiting = admin.restore({ before }).catch((error: unknown) => error)
    await untilHeld(admin)
    await client.close()
    expect(await waiting).toMatchObject({ code: 'CONNECTION_CLOSED' })
  })

  it('is followed on another node after the loss of the one that ran it', async () => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll(() => ({ historyMs }))
    const [name, leader] = await until(() =>
      [...nodes.running].find(([, { broker }]) => broker.isLeader),
    )
    const others = [...nodes.running.values()].filter(each => each !== leader)
    const client = await clientOf([leader, ...others].map(({ url }) => url))
    const { before, release } = await holdRestore(leader, client)
    const waiting = client.admin().restore({ before })
    await untilHeld(client.admin())
    await nodes.stop(name)
    await release((await clientOf(others.map(({ url }) => url))).admin())
    expect(await waiting).toMatchObject({ outcome: 'restored' })
    expect(await valuesOf(client, 'held')).toEqual(['old', 'new'])
  })
})
