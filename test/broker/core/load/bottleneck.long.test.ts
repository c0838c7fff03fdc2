// The bottleneck and the advice on running brokers. `npm run bench -- --only advise` measures their accuracy.
//
// CI: timing

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { OpenLoad, SaturatingLoad } from '../../../../broker/cli/bench/bench-load.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { startLogServer } from '../../../../broker/start/start-log-server.ts'
import { connect } from '../../../../client/index.ts'
import { withEmulatedDisks } from '../../../harness/processes.ts'
import { startBroker } from '../../../support/broker/cli/cli-process.ts'
import { nodeNames, ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const topic = 'load'
const polling = { timeout: 60_000, interval: 500 }

it.each([
  ['its own disk', { verdict: 'switch', recommendation: { spec: 'striped:auto:file' } }],
  [
    'the same disk',
    {
      verdict: 'no-switch',
      notes: expect.arrayContaining([expect.stringContaining('share one device')]),
    },
  ],
])('names a saturated directory, and advises on a second one on %s', async (where, expected) => {
  const root = temporaryDirectory()
  const dirs = ['a', 'b'].map(name => join(root, name))
  for (const dir of dirs) mkdirSync(dir)
  const disks = where === 'its own disk' ? dirs.join() : root
  const broker = await startBroker({
    args: ['--loglet', 'file', '--log-dirs', dirs.join()],
    env: { NODE_OPTIONS: `--import ${withEmulatedDisks}`, BENCH_DISKS: disks, BENCH_DISKS_MB: '2' },
  })
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  await client.admin().createTopic({ topic, partitions: 4 })
  expect((await broker.run(['log', 'advise'])).stdout).toMatch(
    /BOTTLENECK +producers[^]*no switch helps/,
  )

  const load = new SaturatingLoad([client], { topic, bytes: 10_000 })
  const { segments } = await client.admin().describeLog()
  const bottleneck = { resource: 'disk-bandwidth', directory: segments.at(-1)?.directories?.[0] }
  const advise = async (): Promise<unknown> =>
    JSON.parse((await broker.run(['log', 'advise', '--format', 'json'])).stdout)
  await expect.poll(advise, polling).toMatchObject({ spec: 'file', bottleneck, ...expected })
  const scrape = async (): Promise<string> =>
    (await fetch(`${broker.url.replace('ws', 'http')}/metrics`)).text()
  await expect.poll(scrape, polling).toContain('logloom_log_bottleneck{resource="disk-bandwidth"')
  expect((await client.admin().describeLog()).segments).toHaveLength(segments.length)
  expect((await broker.run(['log', 'try', 'striped:auto:file', '--for', '3'])).stdout).toContain(
    'bottleneck before: ',
  )
  await load.stop()
})

it('gets the reports of another broker, and of a node without a broker', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const flags = {
    node: 'n3',
    peers: nodes.peersOf(...nodeNames),
    clusterSecret: 'a secret that the tests share',
    roles: ['logserver'],
    data: nodes.data('n3'),
  }
  const [logServer] = await Promise.all([
    startLogServer({
      settings: resolveSettings({ flags }),
      logger: silentLogger,
      onFatal: () => {},
    }),
    nodes.start('n1'),
    nodes.start('n2'),
  ])
  onTestFinished(() => logServer.close())
  const [observer, writer] = [await nodes.connect('n1'), await nodes.connect('n2')]
  for (const client of [observer, writer]) onTestFinished(() => client.close())
  await writer.admin().createTopic({ topic, partitions: 1 })
  const load = new OpenLoad([writer], { topic, bytes: 100, rate: 5 })
  // The nodes share one event loop, which is full on a busy machine. Both reasons need all reports.
  await expect
    .poll(async () => (await observer.admin().adviseLog()).bottleneck.reason, polling)
    .toMatch(/the log keeps up|the event loop has work/)
  await load.stop()
})
