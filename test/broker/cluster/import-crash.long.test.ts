// Imports a local log with real processes: the first node is killed at each step while clients keep writing, and a node
// of release 0.4.0 is rejected.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { beforeAll, expect, it, type TestContext } from 'vitest'
import { connectToAnyRelease } from '../../compatibility/upgrade/connect-any-release.ts'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { freePorts } from '../../harness/free-port.ts'
import { type NodeName, nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import {
  type BrokerProcess,
  cliPath,
  runCli,
  startBrokerProcess,
} from '../../support/broker-process.ts'
import { until } from '../../support/until.ts'

/** Empty for a missing file. The node may delete one at any time. */
function textOf(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'latin1')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
    throw error
  }
}

const hasLeft = (data: string): boolean => textOf(data, 'metastore/register').includes('"left"')
const loglets = (data: string): readonly string[] => readdirSync(join(data, 'loglets'))
const replicaOf = (data: string, id: string): string => textOf(data, 'loglets', id, 'replica.json')
const versionOf = (data: string): number =>
  Number(/"version":(\d+)/.exec(textOf(data, 'metastore/paxos/acceptor'))?.[1] ?? 0)

/** How to detect on disk that each step has completed. Each condition stays true, so a late check cannot miss it. */
const steps: Readonly<Record<string, (data: string, otherData: string) => boolean>> = {
  'the cluster expects the log': data => versionOf(data) > 0,
  'the open segment has a successor': data => loglets(data).some(id => !id.startsWith('000000')),
  'a replica is adopted': data => loglets(data).some(id => replicaOf(data, id) !== ''),
  'the log has left the directory': hasLeft,
  'the directory is the cluster’s': data => textOf(data, 'cluster.json').includes('clusterId'),
  'the cluster has the log': data => versionOf(data) > 1,
  'a replicated loglet exists': data =>
    loglets(data).some(id => /;.*,n\d@/.test(replicaOf(data, id))),
  'the import is finished': data => !textOf(data, 'metastore/register').includes('segments'),
  'another node gets a replica': (_, otherData) =>
    loglets(otherData).some(id => id.startsWith('000000')),
}

let oldCli: string

// Building a release blocks this process, so it must not happen during a concurrent test.
beforeAll(async () => {
  oldCli = await withRelease('0.4.0', async ({ cli }) => cli)
})

async function prepare({ onTestFinished }: TestContext) {
  const nodes = await ThreeNodes.prepare()
  const started: Promise<BrokerProcess>[] = []
  onTestFinished(async () => {
    for (const each of await Promise.allSettled(started))
      if (each.status === 'fulfilled') await each.value.kill('SIGKILL')
    await nodes.close()
  })
  const ports = await freePorts(nodeNames.length)
  const portOf = (node: NodeName): number => ports[nodeNames.indexOf(node)] as number
  const start = (node: NodeName, args: readonly string[], cli = cliPath) => {
    const starting = startBrokerProcess({ data: nodes.data(node), port: portOf(node), args, cli })
    started.push(starting)
    return starting
  }
  const asNode = (node: NodeName): readonly string[] => [
    `--node=${node}`,
    `--peers=${nodes.peersOf(...nodeNames).join()}`,
    '--cluster-secret=a secret that the tests share',
  ]
  return { nodes, start, asNode, portOf, hosts: ports.map(port => `127.0.0.1:${port}`) }
}

/** Calls `send` with 0, 1, … until it is stopped. A failure rejects `stop`, which returns the values. */
function keepSending(send: (value: string) => Promise<unknown>) {
  const sent: string[] = []
  const stopping = new AbortController()
  const running = (async () => {
    for (; !stopping.signal.aborted; await sleep(10)) {
      await send(`${sent.length}`)
      sent.push(`${sent.length}`)
    }
  })()
  return {
    progress: (goal = sent.length + 5) => Promise.race([running, until(() => sent.length >= goal)]),
    stop: async (): Promise<readonly string[]> => {
      stopping.abort()
      await running
      return sent
    },
  }
}

async function readAll(url: string, topic: string): Promise<readonly unknown[]> {
  const client = await connectToAnyRelease(url)
  const values: unknown[] = []
  const options = { from: 'beginning', until: 'end', as: 'text', onGap: () => {} } as const
  for await (const { value } of client.read(topic, options)) values.push(value)
  await client.close()
  return values
}

it.concurrent('loses and repeats nothing if the first node is killed at each step', async test => {
  const { nodes, start, asNode, portOf, hosts } = await prepare(test)
  const data = nodes.data('n1')
  const urls = hosts.map(host => `ws://${host}`)
  const others = (['n2', 'n3'] as const).map(node => start(node, [...asNode(node), '--join']))
  const standalone = await start('n1', ['--loglet', 'striped:2:file'])

  const client = await connectToAnyRelease(urls)
  test.onTestFinished(() => client.close())
  const producer = client.producer({ deliveryTimeoutMs: 300_000 })
  const retry = { retries: 10_000, maxRetryTime: 200, initialRetryTime: 50 }
  const kafka = new Kafka({ brokers: hosts, logLevel: logLevel.NOTHING, retry })
  const idempotent = kafka.producer({ idempotent: true, maxInFlightRequests: 1, retry })
  const transactional = kafka.producer({ transactionalId: 't', transactionTimeout: 300_000, retry })
  await Promise.all([idempotent.connect(), transactional.connect()])
  const transaction = await transactional.transaction()
  await transaction.send({ topic: 'open', messages: [{ value: 'before' }] })
  const writers = {
    sdk: keepSending(value => producer.send('sdk', { value })),
    kafka: keepSending(value => idempotent.send({ topic: 'kafka', messages: [{ value }] })),
  }
  const progress = () => Promise.all(Object.values(writers).map(writer => writer.progress()))
  await progress()
  await standalone.kill('SIGKILL')

  for (const [step, isDone] of Object.entries(steps)) {
    const args = ['start', '--data', data, '--port', `${portOf('n1')}`, ...asNode('n1')]
    const child = spawn(process.execPath, [cliPath, ...args], { stdio: 'ignore' })
    const exited = once(child, 'exit')
    test.onTestFinished(() => void child.kill('SIGKILL'))
    while (!isDone(data, nodes.data('n2')) && child.exitCode === null) await nextTurn()
    child.kill('SIGKILL')
    expect((await exited)[1], step).toBe('SIGKILL')
    // A standalone start by mistake must succeed exactly if the directory still owns the log.
    if (step === 'the log has left the directory')
      await expect(start('n1', [])).rejects.toThrow('DATA_DIR_FOREIGN')
    if (step === 'a replica is adopted' && !hasLeft(data)) {
      const mistake = await start('n1', [])
      await progress()
      await mistake.kill('SIGKILL')
    }
  }

  const first = await start('n1', asNode('n1'))
  await Promise.all([...others, progress()])
  await transaction.send({ topic: 'open', messages: [{ value: 'after' }] })
  await transaction.commit()
  expect(await runCli(['health', '--wait', '60', '--url', urls.join()])).toMatchObject({ code: 0 })
  await first.kill('SIGKILL')
  rmSync(data, { recursive: true })
  await progress()
  for (const [topic, writer] of Object.entries(writers)) {
    const sent = await writer.stop()
    for (const url of urls.slice(1)) expect(await readAll(url, topic)).toEqual(sent)
  }
  expect(await readAll(urls[2] as string, 'open')).toEqual(['before', 'after'])
  await Promise.all([idempotent.disconnect(), transactional.disconnect()])
})

it.concurrent('rejects an old release on another node, but not on the standalone broker', async test => {
  const { nodes, start, asNode } = await prepare(test)
  const standalone = await start('n1', [], oldCli)
  const client = await connectToAnyRelease(standalone.url)
  await client.producer().send('t', { value: 'a' })
  await client.close()
  await standalone.kill('SIGTERM')

  const args = ['start', '--data', nodes.data('n2'), '--port', '0', ...asNode('n2')]
  const old = spawn(process.execPath, [oldCli, ...args], { stdio: 'ignore' })
  const exited = once(old, 'exit')
  test.onTestFinished(() => void old.kill('SIGKILL'))
  await expect(start('n1', asNode('n1'))).rejects.toThrow(/UNSUPPORTED_VERSION.*n2/)
  old.kill('SIGKILL')
  await exited
  await (await start('n1', [], oldCli)).kill('SIGTERM')

  rmSync(nodes.data('n2'), { recursive: true })
  const [, second] = await Promise.all([
    start('n1', asNode('n1')),
    start('n2', [...asNode('n2'), '--join']),
  ])
  expect(await readAll(second.url, 't')).toEqual(['a'])
})
