// The log's spec in a cluster that starts with five nodes, and in one that grows to five.
//
// Areas: loglets/native

import { expect, it, onTestFinished } from 'vitest'
import { readAll, send } from '../../support/broker/cluster/storage-brokers.ts'
import { LocalNodes } from '../../support/broker/cluster/three-nodes.ts'
import { runCli } from '../../support/broker-process.ts'
import { until } from '../../support/until.ts'

const names = ['n1', 'n2', 'n3', 'n4', 'n5']

async function prepareNodes() {
  const nodes = await LocalNodes.prepare(names)
  onTestFinished(() => nodes.close())
  const at = (node: string) => ({ url: nodes.running.get(node)?.url as string })
  const openSpec = () => nodes.running.get('n1')?.broker.describeLog().segments.at(-1)?.spec
  const untilOk = () =>
    until(() =>
      [...nodes.running.values()].every(({ broker }) => broker.health().problems.length === 0),
    )
  return { nodes, at, openSpec, untilOk }
}

it('five nodes start on stripes, and lose nothing when two of them fail at once', async () => {
  const { nodes, at, openSpec, untilOk } = await prepareNodes()
  await nodes.startAll(() => ({ tailCacheBytes: 0 }))
  await untilOk()
  expect(openSpec()).toBe('striped:auto:native,replicas=5')
  for (const node of names) await send(at(node), node)
  await Promise.all([nodes.stop('n2'), nodes.stop('n3')])
  await send(at('n1'), 'after')
  expect(await readAll(at('n5'))).toEqual([...names, 'after'])
}, 120_000)

it('`cluster add` names the switch to stripes from the fifth node on, with the current options', async () => {
  const { nodes, at, openSpec, untilOk } = await prepareNodes()
  const founders = names.slice(0, 3)
  const peers = nodes.peersOf(...founders)
  await Promise.all(founders.map(node => nodes.start(node, { peers })))
  await untilOk()
  expect(openSpec()).toBe('native')
  const cli = (...args: string[]) => runCli([...args, '--url', at('n1').url])
  const add = (node: string) => cli('cluster', 'add', node, nodes.peerUrl(node))

  expect(await add('n4')).toMatchObject({ code: 0, stderr: '' })
  expect((await cli('log', 'switch', 'native,segment.bytes=1048576')).code).toBe(0)
  expect(await add('n5')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining(
      '`logloom log switch striped:auto:native,replicas=5,segment.bytes=1048576`',
    ),
  })
}, 120_000)
