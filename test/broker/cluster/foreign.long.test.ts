// Two clusters with the same name and secret, whose data directories get mixed up.

import { cp, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { type NodeName, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'

let nodes: ThreeNodes

beforeEach(async () => {
  nodes = await ThreeNodes.prepare()
})

afterEach(() => nodes.close())

/** The node's directory in the given cluster. */
const directoryIn = (cluster: string, node: NodeName): string => join(nodes.root, cluster, node)

const startAll = (cluster: string): Promise<void> =>
  nodes.startAll(node => ({ data: directoryIn(cluster, node) }))

/** Seals that many segments, which advances the metastore's version. */
const seal = (times: number): Promise<void> =>
  nodes.withClient(async client => {
    for (let i = 0; i < times; i++) await client.admin().sealLog()
  })

/** The decided metastore record. The node's promises to itself are ignored, since no other node sees them. */
const decided = async (data: string): Promise<unknown> => {
  const text = await readFile(join(data, 'metastore/paxos/acceptor'), 'utf8')
  return (JSON.parse(text) as { readonly decided: unknown }).decided
}

it('a directory from another cluster with the same name is rejected and causes no damage', {
  timeout: 60_000,
}, async () => {
  await startAll('a')
  await seal(5)
  await nodes.stopAll()
  await startAll('b')
  await nodes.stop('n3')
  const foreign = directoryIn('a', 'n3')
  await cp(foreign, join(nodes.root, 'before'), { recursive: true })
  await expect(nodes.start('n3', { data: foreign })).rejects.toMatchObject({
    code: 'DATA_DIR_FOREIGN',
    message: expect.stringContaining(
      'those of nodes n1, n2 belong to different clusters named logloom',
    ),
  })
  expect(await decided(foreign)).toEqual(await decided(join(nodes.root, 'before')))
  // Both clusters keep working, and accept their own nodes again.
  await seal(1)
  await nodes.start('n3', { data: directoryIn('b', 'n3') })
  await nodes.stopAll()
  await startAll('a')
  await seal(1)
})
