// Brokers that keep everything in a bucket (docs/operate/buckets.md).
//
// Areas: loglets/native

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import {
  clusterSecret,
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { errorResponse } from '../../support/loglets/s3/fake-s3.ts'
import { until } from '../../support/until.ts'

describe('the data directory', () => {
  it('may be empty, stale, a copy, or that of another node', async () => {
    const { start, root } = await storageBrokers()
    const [data, copy] = [join(root, 'first'), join(root, 'copy')]
    const sent: string[] = []
    const steps = [{ data }, {}, { data: copy }, { data, node: 'other', clusterSecret }]
    for (const [i, options] of steps.entries()) {
      const broker = await start(options)
      sent.push(`value ${i}`)
      await send(broker, `value ${i}`)
      expect(await readAll(broker)).toEqual(sent)
      await expect.poll(() => broker.broker.health()).toMatchObject({ status: 'ok', problems: [] })
      await broker.close()
      if (i === 0) await cp(data, copy, { recursive: true })
    }
  })

  it('is rejected if the bucket was restored to an earlier state', async () => {
    const { start, root, s3 } = await storageBrokers()
    const data = join(root, 'cache')
    const first = await start({ data })
    await send(first, 'kept')
    const backup = new Set(s3.objects.keys())
    await send(first, 'lost')
    await first.close()
    // The metastore is not rolled back, so only the log shows that the directory is ahead.
    for (const key of s3.objects.keys()) if (!backup.has(key)) s3.objects.delete(key)
    const hint = expect.stringContaining('empty --data')
    await expect(start({ data })).rejects.toMatchObject({ code: 'LOG_LOST', hint })
    expect(await readAll(await start())).toEqual(['kept'])
  })

  it('is rejected if it belongs to another log, and the bucket is not changed', async () => {
    const { start, root, spec, s3 } = await storageBrokers()
    const data = join(root, 'cache')
    await (await start({ data })).close()
    await (await start({ storage: spec('other') })).close()
    s3.requests.length = 0
    for (const options of [
      { data, storage: spec('other') },
      { data, storage: spec('empty') },
      { data, storage: '' },
    ])
      await expect(start(options)).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  })
})

describe('a broker without its directory', () => {
  const node = { node: 'n1', peers: ['n1=ws://127.0.0.1:0'], clusterSecret }

  it('does not start an empty log on a prefix that holds one, in any mode', async () => {
    const { start, spec, s3 } = await storageBrokers()
    const first = await start()
    await send(first, 'kept')
    await first.close()
    const metastore = s3.objects.get('log/metastore') as Buffer
    const [loglet, storage] = [spec(), '']
    const onBucket = { ...node, storage, metastore: spec(), roles: ['broker'] }
    await expect(start(onBucket)).rejects.toThrow('is the metastore of brokers that use storage')
    s3.objects.delete('log/metastore')
    await expect(start()).rejects.toThrow('but not its metastore')
    expect(s3.objects.has('log/metastore')).toBe(false)
    for (const options of [{ storage, loglet }, { ...node, storage, loglet }, onBucket])
      await expect(start(options)).rejects.toThrow('holds another log')
    s3.objects.set('log/metastore', metastore)
    expect(await readAll(await start())).toEqual(['kept'])
  })

  it('does not start an empty log on a prefix whose log is fully trimmed', async () => {
    const { start, spec, s3 } = await storageBrokers()
    const first = await start()
    await send(first, 'trimmed')
    await first.broker.sealLog()
    await first.broker.trimLog(first.broker.applied, true)
    expect(first.broker.describeLog().segments).toHaveLength(1)
    await first.close()
    s3.objects.delete('log/metastore')
    s3.requests.length = 0
    await expect(start()).rejects.toThrow('but not its metastore')
    await expect(start({ storage: '', loglet: spec() })).rejects.toThrow('holds another log')
    expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  })

  it('does not take over the metastore of a cluster with fixed peers', async () => {
    const { start, spec } = await storageBrokers()
    await start({ ...node, storage: '', metastore: spec(), roles: ['broker'] })
    await expect(start()).rejects.toThrow('is the metastore of a cluster with fixed peers')
  })
})

it.each([
  [404, 'NoSuchBucket', 'bucket logs does not exist: create it'],
  [403, 'InvalidAccessKeyId', 'was rejected: correct or renew it'],
])('names the remedy for %i %s, and writes nothing', async (status, code, remedy) => {
  const { start, s3 } = await storageBrokers()
  s3.before = () => errorResponse(status, code)
  const message = expect.stringContaining(remedy)
  await expect(start()).rejects.toMatchObject({ code: 'LOG_UNAVAILABLE', message })
  expect(s3.requests.map(({ method }) => method)).toEqual(['GET'])
})

it('rejects loglets on local disks', async () => {
  const { start, spec } = await storageBrokers()
  await expect(start({ tierTo: 'native' })).rejects.toThrow('only a cache')
  await withClient(await start(), async client => {
    for (const local of ['native', 'striped:2:native', 'file', 'memory'])
      await expect(client.admin().switchLog(local)).rejects.toThrow('only a cache')
    await client.admin().switchLog(`striped:2:${spec()}`)
  })
})

it('brokers with a cluster secret find each other, and leave when they stop', async () => {
  const { start } = await storageBrokers()
  const [a, b, c] = await Promise.all([
    start({ clusterSecret }),
    start({ clusterSecret }),
    start({ clusterSecret }),
  ])
  const nodesUp = (): Promise<readonly boolean[]> =>
    withClient(a, async client => (await client.admin().describeCluster()).nodes.map(n => n.up))
  await until(async () => (await nodesUp()).join() === 'true,true,true')
  for (const [i, broker] of [a, b, c].entries()) await send(broker, `value ${i}`)
  expect(await readAll(b)).toEqual(['value 0', 'value 1', 'value 2'])
  await c.close()
  await until(async () => (await nodesUp()).join() === 'true,true')
  await expect.poll(() => a.broker.health()).toMatchObject({ status: 'ok', problems: [] })
})

it.each([
  ['a single broker', {}],
  ['a cluster node', { node: 'n1', clusterSecret }],
])('%s is fenced by its successor, and no acked record is lost', async (_, options) => {
  const { start } = await storageBrokers()
  const old = await start(options)
  const acked: string[] = []
  const writing = (async () => {
    for (let i = 0; ; i++) {
      const body = JSON.stringify({ value: `${i}` })
      const url = `http://127.0.0.1:${old.port}/topics/t/records`
      const response = await fetch(url, { method: 'POST', body }).catch(() => undefined)
      if (response?.ok !== true) return
      acked.push(`${i}`)
    }
  })()
  await until(() => acked.length > 0)
  const successor = await start(options)
  const atTakeover = await readAll(successor)
  await writing
  expect(await until(() => old.fatal[0])).toMatchObject({ code: 'NODE_FENCED' })
  expect(atTakeover.slice(0, acked.length)).toEqual(acked)
  await send(successor, 'new')
  expect(await readAll(successor)).toEqual([...atTakeover, 'new'])
  expect([old.fatal.length, successor.fatal.length]).toEqual([1, 0])
})

it('brokers with different secrets do not connect, but share the log', async () => {
  const { start } = await storageBrokers()
  const codes = new Set<unknown>()
  const warn = ({ code }: { code?: unknown }): void => void codes.add(code)
  const logger = { info: () => {}, warn, error: warn }
  const a = await start({ clusterSecret })
  const b = await start({ clusterSecret: `not ${clusterSecret}`, logger })
  await until(() => codes.has('PEER_SECRET'))
  for (const [i, broker] of [a, b, a, b].entries()) await send(broker, `${i}`)
  await withClient(b, client => client.admin().sealLog())
  await send(a, '4')
  for (const broker of [a, b]) expect(await readAll(broker)).toEqual(['0', '1', '2', '3', '4'])
  expect([a.fatal, b.fatal]).toEqual([[], []])
})

it('applies changed options of the address at the next start, but keeps another loglet', async () => {
  const { start, spec } = await storageBrokers()
  const [flushed, striped] = [`${spec()}&flush=10ms`, `striped:2:${spec()}`]
  await (await start()).close()
  const second = await start({ storage: flushed })
  expect(second.loglet).toBe(flushed)
  await withClient(second, client => client.admin().switchLog(striped))
  await second.close()
  expect((await start({ storage: flushed })).loglet).toBe(striped)
})
