// `cluster remove` on in-process nodes. The `operator` simulation covers restarts and concurrent changes.

import { rm } from 'node:fs/promises'
import { expect, it, onTestFinished } from 'vitest'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import { readAll, send, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { LocalNodes } from '../../support/broker/cluster/three-nodes.ts'
import { runCli } from '../../support/broker-process.ts'
import { until } from '../../support/until.ts'

async function startNodes(options: StartBrokerOptions = {}) {
  const nodes = await LocalNodes.prepare<string>(['n1', 'n2', 'n3', 'n4'])
  onTestFinished(() => nodes.close())
  const removed: string[] = []
  await nodes.startAll(node => ({ ...options, onRemoved: () => void removed.push(node) }))
  const at = (node: string) => ({ url: nodes.running.get(node)?.url as string })
  const untilOk = () =>
    until(() =>
      [...nodes.running.values()].every(({ broker }) => broker.health().problems.length === 0),
    )
  await untilOk()
  const cli = (via: string, ...args: string[]) => runCli([...args, '--url', at(via).url])
  /** Continues the log on `via`, and with more replicas also on the next nodes by name. */
  const switchOn = (via: string, spec: string) =>
    withClient(at(via), client => client.admin().switchLog(spec))
  return { nodes, removed, at, cli, switchOn, untilOk }
}

it('drains the only replica, also when the command is sent to the node itself, which then stops', async () => {
  const { nodes, removed, at, cli, switchOn } = await startNodes({ tailCacheBytes: 0 })
  await switchOn('n1', 'native,replicas=1')
  await send(at('n2'), 'only on n1')
  await expect(
    withClient(at('n2'), client => client.admin().removeNode('n1')),
  ).rejects.toMatchObject({
    code: 'TOO_FEW_NODES',
    details: { losses: [{ loses: 'records' }] },
  })
  expect(await cli('n1', 'cluster', 'remove', 'n1')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('removed n1'),
    stderr: expect.stringContaining('draining n1: '),
  })
  await until(() => removed.includes('n1'))
  await rm(nodes.data('n1'), { recursive: true })
  expect(await readAll(at('n3'))).toEqual(['only on n1'])
  expect((await cli('n2', 'cluster', 'remove', 'n1')).stderr).toContain('UNKNOWN_NODE')

  // Its name can be used again.
  expect((await cli('n2', 'cluster', 'add', 'n1', nodes.peerUrl('n1'))).code).toBe(0)
  await nodes.start('n1', { join: true })
  await switchOn('n1', 'native,replicas=1')
  expect(await withClient(at('n2'), client => client.admin().describeDrain('n1'))).toMatchObject({
    state: 'active',
    segments: 1,
  })
}, 120_000)

it('a drain needs enough other nodes, survives a restart of all nodes, and can be cancelled', async () => {
  const { nodes, at, cli, switchOn, untilOk } = await startNodes()
  await switchOn('n1', 'striped:4,servers=disjoint:native,replicas=1')
  const drain = () => withClient(at('n2'), client => client.admin().drainNode('n1'))
  const status = () => withClient(at('n3'), client => client.admin().describeDrain('n1'))
  await expect(drain()).rejects.toMatchObject({
    code: 'TOO_FEW_NODES',
    details: { limit: 4, actual: 3 },
  })
  await switchOn('n1', 'native')
  expect((await drain()).state).toBe('draining')
  await nodes.stopAll()
  await nodes.startAll()
  await until(async () => (await status()).state === 'drained')
  expect((await cli('n2', 'cluster', 'describe')).stdout).toMatch(/n1 +draining/)
  expect((await cli('n2', 'health')).stdout).toContain('node n1 is draining')
  expect((await cli('n4', 'cluster', 'remove', 'n1', '--cancel')).code).toBe(0)
  expect((await status()).state).toBe('active')
  await untilOk()
}, 120_000)

it('removing a dead node with the last copy needs --force, which names the loss', async () => {
  const { nodes, at, cli, switchOn } = await startNodes({ tailCacheBytes: 0 })
  await switchOn('n1', 'native,replicas=1')
  await send(at('n2'), 'only on n1')
  const { index, start, end } = (await switchOn('n2', 'native')).sealed
  await send(at('n2'), 'replicated')
  for (const node of ['n3', 'n4']) await readAll(at(node))
  await nodes.stop('n1')
  const loss = `segment ${index} (positions ${start} to ${end}) loses the last known copy`
  const rejected = await cli('n2', 'cluster', 'remove', 'n1')
  expect(rejected.code).not.toBe(0)
  expect(rejected.stderr).toContain(loss)
  expect(await cli('n2', 'cluster', 'remove', 'n1', '--force')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(loss),
  })
  await expect(readAll(at('n3'))).rejects.toThrow(/lost/)
  expect(await send(at('n3'), 'afterwards')).toMatchObject({ offset: 2 })
  expect((await cli('n4', 'health')).code).toBe(10)
  // The lost positions do not block the next drain.
  expect(await cli('n3', 'cluster', 'remove', 'n2')).toMatchObject({ code: 0 })
}, 120_000)

it('shrinks a cluster to one node, but does not drain the last one', async () => {
  const { at, cli } = await startNodes({ tailCacheBytes: 0 })
  await send(at('n1'), 'kept')
  for (const node of ['n1', 'n2', 'n3'])
    expect(await cli('n4', 'cluster', 'remove', node)).toMatchObject({ code: 0 })
  expect((await cli('n4', 'cluster', 'remove', 'n4')).stderr).toContain('TOO_FEW_NODES')
  await send(at('n4'), 'alone')
  expect(await readAll(at('n4'))).toEqual(['kept', 'alone'])
}, 120_000)
