// The admin token file, which should be the same on all nodes: which nodes may generate it, and which must copy it.

import { copyFileSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import { type NodeName, nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'

const differ = 'copy the admin token file'
let nodes: ThreeNodes
let logged: string[]

beforeEach(async () => {
  nodes = await ThreeNodes.prepare()
  logged = []
})

afterEach(() => nodes.close())

const fileOf = (node: NodeName): string => join(nodes.root, `${node}.token`)

function optionsOf(node: NodeName): StartBrokerOptions {
  const log = (fields: object, message: string): void => {
    logged.push(`${node}: ${message} ${JSON.stringify(fields)}`)
  }
  const logger = { info: log, warn: log, error: log }
  return { authentication: 'required', adminTokenFile: fileOf(node), logger }
}

const start = (node: NodeName): Promise<void> => nodes.start(node, optionsOf(node))
const problemsOf = (node: NodeName): string =>
  nodes.running.get(node)?.broker.health().problems.join() ?? ''

it('nodes that create a cluster without the file each generate one, and report that they must match', async () => {
  await nodes.startAll(optionsOf)
  expect(logged.filter(line => line.includes('copy the file to all other nodes'))).toHaveLength(3)
  await until(() => nodeNames.every(node => problemsOf(node).includes(differ)))
  // Only a notice: the cluster keeps working.
  expect(nodes.running.get('n1')?.broker.health().status).not.toBe('unavailable')
  for (const node of ['n2', 'n3'] as const) {
    await nodes.stop(node)
    copyFileSync(fileOf('n1'), fileOf(node))
    await start(node)
  }
  await until(() => nodeNames.every(node => !problemsOf(node).includes(differ)))
})

it('nodes that share a directory use the token that the first one generates', async () => {
  const adminTokenFile = join(nodes.root, 'shared.token')
  await nodes.startAll(node => ({ ...optionsOf(node), adminTokenFile }))
  expect(logged.filter(line => line.includes('copy the file to all other nodes'))).toHaveLength(1)
  expect(existsSync(adminTokenFile)).toBe(true)
  expect(problemsOf('n1')).not.toContain(differ)
})

it('a new node without the file is rejected while others have it, also on a retry', async () => {
  await Promise.all([start('n1'), start('n2')])
  await nodes.stopAll()
  copyFileSync(fileOf('n1'), fileOf('n2'))
  await Promise.all([start('n1'), start('n2')])
  for (let attempt = 0; attempt < 2; attempt++) {
    await expect(start('n3')).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      hint: expect.stringMatching(/^copy it from node n\d/),
    })
    expect(existsSync(fileOf('n3'))).toBe(false)
  }
  copyFileSync(fileOf('n1'), fileOf('n3'))
  await start('n3')
  // A former member may still start, for example if its file was on an ephemeral disk.
  await nodes.stop('n3')
  rmSync(fileOf('n3'))
  await start('n3')
  expect(readFileSync(fileOf('n3'), 'utf8')).not.toBe(readFileSync(fileOf('n1'), 'utf8'))
  await until(() => problemsOf('n1').includes(differ))
})
