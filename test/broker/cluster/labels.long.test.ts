// Racks and labels as operators and clients see them, and the switch to labeled log servers and back.

import { Admin } from '@platformatic/kafka'
import { expect, it, onTestFinished } from 'vitest'
import { nativePlacements } from '../../../loglets/native/placement.ts'
import { readAll, send, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { readStoredChain } from '../../support/broker/cluster/stored-chain.ts'
import { LocalNodes } from '../../support/broker/cluster/three-nodes.ts'
import { runCli } from '../../support/broker-process.ts'
import { until } from '../../support/until.ts'

async function prepareNodes(names: readonly string[]) {
  const nodes = await LocalNodes.prepare(names)
  onTestFinished(() => nodes.close())
  const at = (node: string) => ({ url: nodes.running.get(node)?.url as string })
  const brokerOf = (node: string) => nodes.running.get(node)?.broker
  const untilOk = () =>
    until(() => [...nodes.running.values()].every(({ broker }) => broker.health().status === 'ok'))
  const cli = (...args: string[]) => runCli([...args, '--url', at('n1').url])
  return { nodes, at, brokerOf, untilOk, cli }
}

it('reports racks to operators and Kafka clients, also of a node that was down when the others started', async () => {
  const { nodes, at, brokerOf, untilOk, cli } = await prepareNodes(['n1', 'n2', 'n3'])
  const settingsOf = (node: string) =>
    node === 'n3' ? { rack: 'b', label: ['ssd', 'log'] } : { rack: 'a' }
  await nodes.startAll(settingsOf)
  await untilOk()
  await expect
    .poll(() => brokerOf('n1')?.health().problems)
    .toEqual([
      expect.stringMatching(/^start or add log servers in other racks: .* segment 0 in rack a/),
      expect.stringMatching(/^add nodes in other racks: rack a has 2 of 3 metastore members/),
    ])

  const kafka = new Admin({ clientId: 'racks', bootstrapBrokers: [new URL(at('n1').url).host] })
  const { brokers } = await kafka.metadata({ topics: [] })
  await kafka.close()
  expect(new Map([...brokers.values()].map(({ port, rack }) => [String(port), rack]))).toEqual(
    new Map(nodes.names.map(node => [new URL(at(node).url).port, settingsOf(node).rack])),
  )

  await until(() =>
    JSON.stringify(readStoredChain(nodes.data('n1'))['topology'] ?? []).includes('n3'),
  )
  await nodes.stopAll()
  await Promise.all(['n1', 'n2'].map(node => nodes.start(node, settingsOf(node))))
  expect((await cli('cluster', 'describe')).stdout).toMatch(
    /RACK +LABELS\n.*^n3 +down .* b +log,ssd$/ms,
  )
  const { nodes: listed } = await withClient(at('n2'), client => client.admin().describeCluster())
  expect(listed.at(-1)).toMatchObject({ node: 'n3', up: false, rack: 'b', labels: ['log', 'ssd'] })
}, 120_000)

it('switches to the nodes with a label, fails over among them, and switches back', async () => {
  const labeled = ['n3', 'n4', 'n5']
  const { nodes, at, brokerOf, untilOk, cli } = await prepareNodes(['n1', 'n2', ...labeled])
  const settingsOf = (node: string) => ({
    loglet: 'native',
    tailCacheBytes: 0,
    label: labeled.includes(node) ? ['log'] : [],
  })
  const openSegment = () => brokerOf('n1')?.describeLog().segments.at(-1) ?? { index: -1, spec: '' }
  const nodesInUse = (): readonly string[] => {
    const used = nativePlacements(openSegment()).flatMap(({ sequencer, servers }) => [
      sequencer,
      ...servers,
    ])
    return [...new Set(used.map(({ node }) => node))].sort()
  }
  await nodes.startAll(settingsOf)
  await untilOk()
  await send(at('n1'), 'converged')

  const { index } = openSegment()
  for (const [spec, error] of [
    ['native,on=lgo', 'needs 3 log servers with the label lgo, but would have 0'],
    [
      'native,on=log,replicas=5',
      'needs 5 log servers with the label log, but would have 3 (n3, n4, n5)',
    ],
    ['striped:2,servers=disjoint:native,on=log', 'needs 6 log servers'],
    ['native,on=a/b', 'on=a/b is not a valid label'],
  ] as const)
    expect((await cli('log', 'switch', spec)).stderr).toContain(error)
  expect(openSegment().index).toBe(index)

  for (const spec of ['striped:auto:native,on=log', 'native,on=log']) {
    await withClient(at('n1'), client => client.admin().switchLog(spec))
    expect(nodesInUse()).toEqual(labeled)
    await send(at('n1'), spec)
  }
  await expect(
    withClient(at('n1'), client => client.admin().drainNode('n4')),
  ).rejects.toMatchObject({ code: 'TOO_FEW_NODES' })

  // It runs the sequencer.
  await nodes.stop('n3')
  await send(at('n1'), 'failed over')
  // The stopped node keeps its replica.
  expect(nodesInUse()).toEqual(labeled)
  expect(nativePlacements(openSegment()).map(({ sequencer }) => sequencer.node)).not.toContain('n3')
  await nodes.start('n3', settingsOf('n3'))
  await untilOk()
  expect(nodesInUse()).toEqual(labeled)

  expect((await cli('log', 'switch', 'native')).code).toBe(0)
  expect(nodesInUse()).toEqual(nodes.names)
  expect(await readAll(at('n2'))).toEqual([
    'converged',
    'striped:auto:native,on=log',
    'native,on=log',
    'failed over',
  ])
}, 120_000)
