// Log servers with several log directories: a missing one is re-replicated, and another is drained, under load.

import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import { type NodeName, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { read } from '../../support/broker/start/bucket.ts'
import { until } from '../../support/until.ts'
import { keepWriting } from '../start/keep-writing.ts'

let nodes: ThreeNodes
const dirOf = (node: NodeName, name: string): string => join(nodes.root, `${node}-${name}`)
const replicasIn = (node: NodeName, name: string): number =>
  readdirSync(join(dirOf(node, name), 'loglets')).length
const running = (node: NodeName): RunningBroker => nodes.running.get(node) as RunningBroker
/** Node n1 has no log directories. */
const optionsOf = (node: NodeName): StartBrokerOptions => ({
  loglet: 'striped:2:native',
  logDirs: node === 'n1' ? [] : [dirOf(node, 'a'), dirOf(node, 'b')],
})

beforeAll(async () => {
  nodes = await ThreeNodes.prepare()
  await nodes.startAll(optionsOf)
})

afterAll(() => nodes.close(), 60_000)

it('no record is lost and no write fails', async () => {
  const writer = keepWriting(running('n1').url)
  const client = await nodes.connect('n1')
  const admin = client.admin()
  await writer.progress()
  await admin.sealLog()
  await writer.progress()
  await until(() => replicasIn('n3', 'b') > 0)

  await nodes.stop('n3')
  const { id } = JSON.parse(readFileSync(join(dirOf('n3', 'b'), 'log-dir.json'), 'utf8')) as {
    id: string
  }
  const lost = readdirSync(join(dirOf('n3', 'b'), 'loglets'))
  renameSync(dirOf('n3', 'b'), dirOf('n3', 'broken'))
  mkdirSync(dirOf('n3', 'b'))
  await nodes.start('n3', optionsOf('n3'))
  await until(async () => {
    const { segments } = await admin.describeLog()
    const used = lost.filter(leaf => segments.some(segment => leaf.startsWith(segment.id)))
    const restored = readdirSync(join(dirOf('n3', 'a'), 'loglets'))
    const { lagging } = await admin.describeCluster()
    return used.every(leaf => restored.includes(leaf)) && lagging === undefined
  }, 100_000)
  expect(readdirSync(dirOf('n3', 'b'))).toEqual([])
  await running('n3').reloadLogDirs({ logDirs: optionsOf('n3').logDirs ?? [], lostLogDirs: [id] })

  const { moved } = await admin.drainLogDir(dirOf('n3', 'a'), { node: 'n3' })
  expect(moved.length).toBeGreaterThan(1)
  await until(() => replicasIn('n3', 'a') === 0)
  await running('n3').reloadLogDirs({ logDirs: [dirOf('n3', 'b')], lostLogDirs: [] })
  await expect(admin.drainLogDir(dirOf('n3', 'a'), { node: 'n3' })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    hint: expect.stringContaining(dirOf('n3', 'b')),
  })
  await writer.progress()
  const values = await writer.stop()
  await client.close()
  expect(await read(running('n3'))).toEqual(values)
})

it('a node with replicas gets log directories only after the upgrade is finalized', async () => {
  await nodes.stop('n1')
  writeFileSync(join(nodes.data('n1'), 'VERSION'), '14\n')
  const started = nodes.start('n1', { logDirs: [dirOf('n1', 'a')] })
  await expect(started).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
})
