// Errors when first using remote storage, and the reasons that they give.

import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { SimZooKeeper } from '../../simulation/sim-zookeeper.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { runCli } from '../../support/broker-process.ts'
import { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { errorResponse, type FakeRequest } from '../../support/loglets/s3/fake-s3.ts'
import { providerOn, realTime } from '../../support/loglets/zookeeper/sim-loglets.ts'

const scene = useSnapshotFixture()
const start = (name: string, options: StartBrokerOptions = {}): Promise<RunningBroker> =>
  scene.broker({ data: join(scene.directory, name), ...options })

const asNode = async (): Promise<StartBrokerOptions> => ({
  node: 'n1',
  peers: [`n1=ws://127.0.0.1:${await freePort()}`],
  clusterSecret: 'a secret of thirty-two bytes at least',
})

const backends: Readonly<Record<string, () => Promise<StartBrokerOptions>>> = {
  s3: async () => ({ loglet: (await startBucket()).spec }),
  'striped s3': async () => ({ loglet: `striped:2:${(await startBucket()).spec}` }),
  etcd: async () => {
    const etcd = await FakeEtcd.start()
    scene.open.push(etcd)
    return { loglet: `etcd://${etcd.host}/log` }
  },
  zookeeper: async () => {
    const provider = providerOn(new SimZooKeeper({ time: realTime(), latencyMs: 0, lagMs: 0 }))
    scene.open.push(provider)
    return { loglet: 'zookeeper://zk/log', engines: { loglets: [provider], registers: [] } }
  },
}

describe('a new log', () => {
  const occupied = { code: 'DATA_DIR_FOREIGN', message: expect.stringContaining('another log') }

  it.each(Object.entries(backends))(
    'rejects a prefix on %s that already holds a log',
    async (_, backend) => {
      const options = await backend()
      const first = await start('first', options)
      await write(first, 'a')
      await first.close()
      await expect(start('empty', options)).rejects.toMatchObject(occupied)
      await expect(start('node', { ...options, ...(await asNode()) })).rejects.toMatchObject(
        occupied,
      )
      const { loglet: tierTo = '', ...rest } = options
      await expect(start('tiering', { ...rest, tierTo })).rejects.toMatchObject(occupied)
      expect(await read(await start('first', options))).toEqual(['a'])
    },
  )

  it('accepts a prefix with other objects, removed and empty loglets, and a log below it', async () => {
    const s3 = await startBucket()
    await write(await start('below', { loglet: s3.spec.replace('/log?', '/log/000001?') }), 'a')
    const empty = `000000-abcdef/m/2.${'9007199254740991.'.repeat(2)}${'0'.repeat(16)}.${'0'.repeat(16)}`
    for (const key of ['2024/report.csv', 'readme', '000003-abcdef/m/0', empty])
      s3.objects.set(`log/${key}`, Buffer.of())
    await write(await start('new', { loglet: s3.spec }), 'b')
  })

  it.each([
    ['a standalone broker', async () => ({})],
    ['a cluster', asNode],
  ])('of %s rejects a store that ignores If-None-Match', async (_, optionsOf) => {
    const s3 = await startBucket()
    s3.before = ({ headers }) => void delete headers['if-none-match']
    const started = start('new', { loglet: s3.spec, ...(await optionsOf()) })
    await expect(started).rejects.toThrow('ignores If-None-Match')
  })
})

describe('a switch or move to remote storage', () => {
  const isBlock = ({ key }: FakeRequest): boolean => /\/\d{6}-/.test(key)

  it.each([
    ['no bucket', () => errorResponse(404, 'NoSuchBucket'), 'bucket logs does not exist'],
    ['a wrong key', () => errorResponse(403, 'InvalidAccessKeyId'), 'was rejected'],
    [
      'a policy that allows only the probe',
      (request: FakeRequest) => (isBlock(request) ? errorResponse(403, 'AccessDenied') : undefined),
      'grant s3:PutObject',
    ],
  ])('reports the reason for %s', async (_, before, reason) => {
    const s3 = Object.assign(await startBucket(), { before })
    const { broker } = await start('data')
    await broker.sealLog()
    const failure = { code: 'LOG_UNAVAILABLE', message: expect.stringContaining(reason) }
    await expect(broker.switchLog(s3.spec)).rejects.toMatchObject(failure)
    await expect(broker.moveSegment(0, s3.spec)).rejects.toMatchObject(failure)
  })

  it('reports an etcd that is down', async () => {
    const { broker } = await start('data')
    const host = `127.0.0.1:${await freePort()}`
    const failure = { code: 'LOG_UNAVAILABLE', message: expect.stringContaining(host) }
    await expect(broker.switchLog(`etcd://${host}/log`)).rejects.toMatchObject(failure)
  })

  it('leaves no second loglet if the response to creating the first is lost', async () => {
    const s3 = await startBucket()
    const { broker } = await start('data')
    s3.after = request => {
      if (request.method !== 'PUT' || !isBlock(request)) return undefined
      s3.after = () => undefined
      return errorResponse(500, 'InternalError')
    }
    await broker.switchLog(s3.spec)
    expect([...s3.objects.keys()].filter(key => key.includes('/m/'))).toHaveLength(1)
  })
})

it('log move all leaves tiered segments where they are, and says so', async () => {
  const s3 = await startBucket()
  const running = await start('data', { tierTo: s3.spec })
  for (const value of ['a', 'b']) {
    await write(running, value)
    await running.broker.sealLog()
  }
  await running.broker.moveSegment(0, s3.spec)
  const { stdout, stderr } = await runCli(['log', 'move', 'all', 'file', '--url', running.url])
  expect(stdout).toBe('moved segment 1 from striped:auto:file to file\n')
  expect(stderr).toContain('left 1 tiered segment on s3://')
  expect(await read(running)).toEqual(['a', 'b'])
})
