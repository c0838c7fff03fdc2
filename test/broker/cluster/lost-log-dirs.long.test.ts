// `lostLogDirs` for a directory that is still readable.

import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { readIdentity } from '../../../broker/core/host/log-dir-files.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import { type NodeName, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { until } from '../../support/until.ts'

async function setUp(loglet: string) {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const dirOf = (node: NodeName): string => join(nodes.root, `${node}-disk`)
  await nodes.startAll(node => ({ loglet, logDirs: [dirOf(node)] }))
  await write(nodes.running.get('n1') as RunningBroker, 'kept')
  const { segments } = await nodes.withClient(async client => {
    await client.admin().switchLog('native')
    return client.admin().describeLog()
  })
  const node = segments.at(-2)?.nodes?.[0] as NodeName
  const running = (): RunningBroker => nodes.running.get(node) as RunningBroker
  await until(() => running().broker.health().status === 'ok')
  const lost = { logDirs: [], lostLogDirs: [readIdentity(dirOf(node))?.id ?? ''] }
  return { nodes, node, running, lost, path: dirOf(node) }
}

it('rejects a reload that discards the last copy, and keeps such a start reversible', async () => {
  const { nodes, node, running, lost, path } = await setUp('native,replicas=1')
  await expect(running().reloadLogDirs(lost)).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining('segment'),
    hint: expect.stringContaining(`--from-dir ${path}`),
  })
  await nodes.stop(node)
  await nodes.start(node, lost)
  await until(() =>
    running()
      .broker.health()
      .problems.some(text => text.includes('segment')),
  )
  await nodes.stop(node)
  await nodes.start(node, { logDirs: [path] })
  expect(await read(running())).toEqual(['kept'])
})

it('accepts a reload if the other nodes have the records', async () => {
  const { running, lost } = await setUp('native')
  await running().reloadLogDirs(lost)
  expect(await read(running())).toEqual(['kept'])
})
