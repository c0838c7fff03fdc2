// A standalone broker with its log on local disks becomes the first node of a cluster. Once the segments are
// re-replicated, that node can be lost with its disk.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, type TestContext, vi } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { type Contents, contentsOf } from '../../compatibility/upgrade/contents.ts'
import { type NodeName, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'
import { SharedBackend } from './shared-backend.ts'

// All nodes share one event loop. With more clusters, its lag exceeds their RPC timeouts on a busy machine.
vi.setConfig({ maxConcurrency: 2 })

/** Covers the backoff after a copy that timed out. */
const replicationMs = 180_000
const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name => name.startsWith('format-'))

async function prepare({ onTestFinished }: TestContext): Promise<ThreeNodes> {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  return nodes
}

/** Runs a standalone broker on the directory of `n1`, and returns its final contents. */
async function runStandalone(
  nodes: ThreeNodes,
  options: StartBrokerOptions,
  use: (client: Client, broker: RunningBroker) => Promise<void>,
): Promise<Contents> {
  const broker = await startBroker({ data: nodes.data('n1'), port: 0, ...options })
  try {
    const client = await connect(broker.url)
    await use(client, broker)
    await client.close()
    return await contentsOf(broker.url)
  } finally {
    await broker.close()
  }
}

async function write(client: Client, topic: string, count: number): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < count; i++)
    await producer.send(topic, { key: `${i % 3}`, value: `${i}`.padEnd(500, '.') })
  await producer.close()
}

const nodeOf = (nodes: ThreeNodes, node: NodeName): RunningBroker =>
  nodes.running.get(node) as RunningBroker
const problemsOf = (nodes: ThreeNodes): string =>
  nodeOf(nodes, 'n1').broker.health().problems.join('\n')

/** Starts the empty nodes first, which is the order that would create a second log. */
async function grow(nodes: ThreeNodes, options: StartBrokerOptions = {}): Promise<void> {
  const waiting = new Set<string>()
  const others = (['n2', 'n3'] as const).map(node => {
    const logger = { info: () => {}, error: () => {}, warn: () => void waiting.add(node) }
    return nodes.start(node, { ...options, join: true, logger })
  })
  await until(() => waiting.size === 2)
  await Promise.all([nodes.start('n1', options), ...others])
}

/** Waits for what `health` tells an operator to wait for, then destroys `n1`. The others restart without it. */
async function loseFirstNode(nodes: ThreeNodes, options: StartBrokerOptions = {}): Promise<void> {
  await until(() => !/do not stop|start node/.test(problemsOf(nodes)), replicationMs)
  await nodes.stopAll()
  rmSync(nodes.data('n1'), { recursive: true })
  await Promise.all([nodes.start('n2', options), nodes.start('n3', options)])
}

async function expectContents(nodes: ThreeNodes, expected: Contents): Promise<void> {
  for (const { url } of nodes.running.values()) expect(await contentsOf(url)).toEqual(expected)
}

describe.concurrent('a local log that is imported into a cluster', () => {
  it('keeps segments of each spec, after compaction and a trim', async test => {
    const nodes = await prepare(test)
    const { engines } = new SharedBackend()
    const options = { engines, loglet: 'file', logCleanerBackoffMs: 50, logCleanerTailBytes: 0 }
    const specs = [
      'striped:2:striped:3:file,segment.bytes=4096',
      'shared://engine/archive',
      'striped:auto:file',
      'striped:2:file,sync=1000ms',
    ]
    const expected = await runStandalone(nodes, options, async (client, { broker, url }) => {
      const admin = client.admin()
      await write(client, 'trimmed', 5)
      const { tail } = await admin.describeLog()
      await write(client, 'compacted', 30)
      const compact = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
      await admin.alterTopic('compacted', compact)
      await until(async () => ((await contentsOf(url)).records['compacted']?.length ?? 30) < 30)
      for (const spec of specs) {
        await admin.switchLog(spec)
        await write(client, 't', 30)
      }
      await admin.deleteTopic('trimmed')
      await admin.trimLog(tail)
      expect(broker.health().status).toBe('ok')
    })
    await grow(nodes, { engines })
    const { segments, trim } = await nodes.withClient(client => client.admin().describeLog())
    expect(trim).toBeGreaterThan(0)
    expect([...new Set(segments.map(({ spec }) => spec))]).toEqual(
      ['file', ...specs].map(spec => spec.replace('file', 'native')),
    )
    await loseFirstNode(nodes, { engines })
    await expectContents(nodes, expected)
    await nodes.withClient(async client => {
      await write(client, 't', 1)
      const { damaged } = await client.admin().verifyLog()
      expect(damaged.filter(({ detail }) => !detail.includes('node n1 cannot be read'))).toEqual([])
    })
  })

  it('grows one node at a time, from several log directories', async test => {
    const nodes = await prepare(test)
    const logDirs = ['a', 'b', 'c', 'd'].map(name => join(nodes.root, name))
    const options = { logDirs, loglet: 'striped:auto:file' }
    const expected = await runStandalone(nodes, options, client => write(client, 't', 40))
    const adopted = logDirs.flatMap(dir => readdirSync(join(dir, 'loglets')))
    expect(adopted).toHaveLength(4)
    await nodes.start('n1', { logDirs, peers: nodes.peersOf('n1') })
    await until(() => nodeOf(nodes, 'n1').broker.health().status === 'ok')
    await expectContents(nodes, expected)
    for (const node of ['n2', 'n3'] as const) {
      await nodes.withClient(client => client.admin().addNode(node, nodes.peerUrl(node)))
      await nodes.start(node, { join: true })
    }
    const isCopied = (id: string): boolean => existsSync(join(nodes.data('n3'), 'loglets', id))
    await until(() => adopted.every(isCopied), replicationMs)
    await loseFirstNode(nodes)
    await expectContents(nodes, expected)
  })

  it('loses the records of a memory segment, with the same offsets on all nodes', async test => {
    const nodes = await prepare(test)
    await runStandalone(nodes, { loglet: 'memory' }, client => write(client, 't', 3))
    await grow(nodes)
    await nodes.withClient(client => write(client, 't', 2))
    const expected = await contentsOf(nodeOf(nodes, 'n1').url)
    const offsets = expected.records['t']?.map(record => Number(/\/(\d+)/.exec(record)?.[1]))
    expect(offsets).toHaveLength(2)
    expect(Math.min(...(offsets ?? []))).toBeGreaterThanOrEqual(2 ** 32)
    await loseFirstNode(nodes)
    await expectContents(nodes, expected)
    await nodes.withClient(async client => {
      const admin = client.admin()
      const { segments } = await admin.describeLog()
      expect(segments.filter(({ state }) => state === 'lost')).toMatchObject([{ index: 0 }])
      await admin.trimLog(2 ** 32, { force: true })
      expect((await admin.describeLog()).segments.map(({ state }) => state)).not.toContain('lost')
    })
  })

  it.for(formats.flatMap(format => [`${format}/closed`, `${format}/killed`]))(
    'keeps the data of %s',
    async (name, test) => {
      const nodes = await prepare(test)
      mkdirSync(nodes.data('n1'))
      execFileSync('tar', ['-xzf', join(fixtures, `${name}.tar.gz`), '-C', nodes.data('n1')])
      const { contents } = JSON.parse(readFileSync(join(fixtures, `${name}.json`), 'utf8'))
      const options = { logRetentionMs: -1 }
      await grow(nodes, options)
      await loseFirstNode(nodes, options)
      expect(await contentsOf(nodeOf(nodes, 'n3').url)).toEqual(contents)
    },
  )

  it('skips the positions that a power failure may have destroyed', async test => {
    const nodes = await prepare(test)
    execFileSync('tar', ['-xzf', join(fixtures, 'format-3/sync.tar.gz'), '-C', nodes.root])
    execFileSync('mv', [join(nodes.root, 'data'), nodes.data('n1')])
    const { records } = JSON.parse(readFileSync(join(nodes.root, 'contents.json'), 'utf8'))
    const options = { logRetentionMs: -1 }
    await grow(nodes, options)
    await loseFirstNode(nodes, options)
    const { url, broker } = nodeOf(nodes, 'n2')
    expect((await contentsOf(url)).records).toEqual(records)
    expect((await broker.verifyLog()).damaged).toHaveLength(1)
  })
})
