// Real nodes and clients, where the others reach n3 through a proxy.
//
// Areas: loglets/native

import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import type { Client } from '../../../client/index.ts'
import { type NodeName, nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'

async function start() {
  const nodes = await ThreeNodes.prepare()
  const proxy = await TcpProxy.start(Number(new URL(nodes.peerUrl('n3')).port))
  onTestFinished(() => nodes.close().then(() => proxy.close()))
  const peers = [...nodes.peersOf('n1', 'n2'), `n3=${new URL(proxy.url).origin}`]
  await nodes.startAll(name => (name === 'n3' ? {} : { peers }))
  const node = (name: NodeName): RunningBroker => nodes.running.get(name) as RunningBroker
  await until(() => nodeNames.every(name => node(name).broker.health().status === 'ok'))
  const client = await nodes.connect('n3')
  onTestFinished(() => client.close())
  await client.admin().createTopic('t', { partitions: 3 })
  return { client, node, proxy }
}

function hasLeft({ currentStatus: status }: Client, { port }: RunningBroker): boolean {
  return status.type === 'open' && new URL(status.url).port !== String(port)
}

async function countKafkaLeaders({ port }: RunningBroker): Promise<number> {
  const admin = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  const { topics } = await admin.fetchTopicMetadata({ topics: ['t'] })
  await admin.disconnect()
  return new Set(topics[0]?.partitions.map(({ leader }) => leader)).size
}

it('a slow node loses its stripe, its Kafka partitions and its client, whose requests complete', async () => {
  const { client, node, proxy } = await start()
  const admin = client.admin()
  const countStripes = async (): Promise<number | undefined> =>
    (await admin.describeLog()).segments.at(-1)?.placement?.length
  await admin.switchLog('striped:auto:native')
  await until(async () => (await countStripes()) === 3)
  expect(await countKafkaLeaders(node('n1'))).toBe(3)
  proxy.delay(400)
  // A request that is cut off would fail, because a seal is not retried.
  await until(async () => {
    if (node('n3').broker.health().status !== 'ok') await admin.sealLog()
    return hasLeft(client, node('n3'))
  })
  await until(async () => (await countStripes()) === 2)
  expect(await countKafkaLeaders(node('n1'))).toBe(2)
  expect(node('n3').broker.isReady).toBe(true)
  expect(node('n1').broker.health().findings).toContainEqual({
    code: 'LINK_SLOW',
    level: 'degraded',
    text: expect.stringContaining('between n2 and n3'),
  })
})

it('a node that accepts no connections loses its client, and nothing advises its removal', async () => {
  const { client, node, proxy } = await start()
  proxy.cut()
  await until(() => hasLeft(client, node('n3')))
  await client.producer().send('t', { value: 'after the failover' })
  for (const name of nodeNames) {
    const problems = (): string => node(name).broker.health().problems.join()
    await until(() => problems().includes('n1 cannot connect to n3'))
    expect(problems()).not.toMatch(/cluster remove|is down|n3 cannot connect/)
  }
  const { nodes } = await client.admin().describeCluster()
  expect(nodes.find(each => each.node === 'n3')).toMatchObject({ up: false, condition: 'isolated' })
  const metrics = await fetch(`http://127.0.0.1:${node('n1').port}/metrics`)
  expect(await metrics.text()).toContain(
    'logloom_peer_link_state{node="n1",peer="n3",state="incoming-only"} 1',
  )
})
