// This release never shares a log with a running node from before the last release.
//
// Areas: broker/cluster, broker/start

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { featureLevel, minimumLevel } from '../../../broker/core/state/feature-level.ts'
import { connect } from '../../../client/index.ts'
import { OperatedNodes } from '../../support/broker/cluster/operated-nodes.ts'
import { storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { cliPath, startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { fakeS3Env } from '../../support/loglets/s3/fake-s3.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'
import { lastRelease, type ReleaseName, withRelease } from './releases.ts'

const refusal = (nodes: string): RegExp =>
  new RegExp(
    `UNSUPPORTED_VERSION.*a release before 0.24.0 is running on ${nodes}.*nothing was changed`,
    's',
  )

async function oldCluster(version: ReleaseName, args: readonly string[] = []) {
  const root = temporaryDirectory()
  const { cli } = await withRelease(version, async release => release)
  const cluster = await ClusterOfProcesses.start(root, 3, { cli, args })
  onTestFinished(() => cluster.close())
  const levelOf = (node: string): number =>
    Number(readFileSync(join(root, node, 'data/VERSION'), 'utf8'))
  const [first, , last] = cluster.urls.map(url => ({ url }))
  if (first === undefined || last === undefined) return expect.unreachable()
  await until(() => cluster.isHealthy())
  await write(first, 'before')
  return { cluster, levelOf, first, last }
}

it.each([
  { version: '0.23.0', isInBucket: false },
  { version: '0.23.0', isInBucket: true },
  { version: '0.15.0', isInBucket: false },
] as const)(
  'refuses to start beside old nodes, and can be rolled back: %o',
  async ({ version, isInBucket }) => {
    // With the log and the metastore in a bucket, a single node could continue without the others.
    const spec = isInBucket ? (await startBucket()).spec : undefined
    const args =
      spec === undefined ? [] : ['--loglet', spec, '--metastore', spec.replace('/log?', '/meta?')]
    const { cluster, levelOf, first, last } = await oldCluster(version, args)
    await cluster.kill(0, 'SIGTERM')
    const level = levelOf('n1')
    await expect(cluster.startNode(0, cliPath)).rejects.toThrow(refusal('n[23]'))
    expect(levelOf('n1')).toBe(level)
    await write(last, 'during')
    await cluster.startNode(0)
    expect(await read(first)).toEqual(['before', 'during'])
  },
)

it('keeps out an old node that returns, and tells it why', async () => {
  const nodes = await OperatedNodes.prepare()
  const peers = ['n1', 'n2', 'n3']
  const old = await withRelease('0.23.0', async release => release)
  await nodes.found(peers, old)
  await Promise.all(peers.map(node => nodes.stop(node, 'SIGTERM')))
  for (const node of ['n1', 'n2']) nodes.start(node, { peers })
  await nodes.write('n1', 'upgraded')
  const returning = nodes.start('n3', { peers, ...old })
  await returning.until((_, log) => log.includes('node n3 runs logloom 0.23.0, but node'))

  // It does not keep an upgraded node from starting.
  await nodes.stop('n2', 'SIGTERM')
  nodes.start('n2', { peers })
  await nodes.write('n2', 'restarted')
  await nodes.stop('n3')
  nodes.start('n3', { peers })
  await nodes.expectHealthy(peers)
  expect([...(await nodes.read('n3')).keys()]).toEqual(['upgraded', 'restarted'])
})

it(`raises a cluster of ${lastRelease} that has never had all of its nodes to the minimum level`, async () => {
  const nodes = await OperatedNodes.prepare()
  const peers = ['n1', 'n2', 'n3']
  const { cli } = await withRelease(lastRelease, async release => release)
  const levelAt = async (node: string): Promise<number | undefined> => {
    await using client = await connect(nodes.url(node), { balance: false })
    return (await client.admin().describeBroker()).featureLevel
  }
  for (const node of ['n1', 'n2']) nodes.start(node, { peers, cli })
  await nodes.write('n1', 'before')
  expect(await levelAt('n2')).toBe(11)
  await nodes.stop('n1', 'SIGTERM')
  nodes.start('n1', { peers })
  await nodes.write('n1', 'during')
  await expect.poll(() => levelAt('n2')).toBe(minimumLevel)
  expect(await nodes.cli(['n2'], 'table', 'create', 'stock')).toMatchObject({ code: 0 })

  await nodes.stop('n2', 'SIGTERM')
  for (const node of ['n2', 'n3']) nodes.start(node, { peers })
  await nodes.expectHealthy(peers)
  await expect.poll(() => levelAt('n3')).toBe(featureLevel)
  expect([...(await nodes.read('n3')).keys()]).toEqual(['before', 'during'])
})

it('refuses a bucket while an old broker runs on it, and takes it once that broker is dead', () =>
  withRelease('0.23.0', async ({ cli }) => {
    const { root, spec, start } = await storageBrokers()
    const args = ['--storage', spec(), '--node', 'old']
    const old = await startBrokerProcess({ cli, data: join(root, 'old'), env: fakeS3Env, args })
    onTestFinished(async () => void (await old.kill('SIGKILL')))
    await write(old, 'before')
    await expect(start({ node: 'new' })).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      details: { nodes: ['old'] },
    })
    await write(old, 'during')
    await old.kill('SIGKILL')
    expect(await read(await start({ node: 'new' }))).toEqual(['before', 'during'])
  }))
