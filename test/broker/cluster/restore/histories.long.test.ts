// Real processes whose directories are emptied or restored, while other nodes are absent.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { codeOf } from '../../../support/broker/cli/cli-process.ts'
import { OperatedNodes } from '../../../support/broker/cluster/operated-nodes.ts'

vi.setConfig({ testTimeout: 240_000 })

const three = ['n1', 'n2', 'n3']

/** n1 keeps a `--peers` that lists only itself. */
async function growFromOne(
  beforeGrowth?: (nodes: OperatedNodes) => unknown,
): Promise<OperatedNodes> {
  const nodes = await OperatedNodes.prepare()
  await nodes.found(['n1'])
  await beforeGrowth?.(nodes)
  for (const peers of [three.slice(0, 2), three]) {
    const node = peers.at(-1) as string
    await nodes.expectHealthy(peers.slice(0, -1))
    await nodes.cli(['n1'], 'cluster', 'add', node, nodes.peerUrl(node))
    nodes.start(node, { peers, flags: ['--join'] })
  }
  await nodes.expectHealthy(three)
  await nodes.write('n1', 'early')
  return nodes
}

/** n1 and n2 write in a segment that n3 does not know. Then all stop, and n2 is restored. */
async function restoreAfterSwitch(): Promise<OperatedNodes> {
  const nodes = await OperatedNodes.prepare()
  await nodes.found(three)
  await nodes.write('n1', 'early')
  const backup = await nodes.backUp('n2')
  await nodes.expectHealthy(three)
  await nodes.stop('n3', 'SIGTERM')
  expect(await nodes.cli(['n1'], 'log', 'switch', 'native')).toMatchObject({ code: 0 })
  await nodes.write('n1', 'late')
  await Promise.all([nodes.stop('n1', 'SIGTERM'), nodes.wipe('n2', backup)])
  return nodes
}

async function expectDiverged(nodes: OperatedNodes, node: string): Promise<void> {
  const { code, stderr } = (await nodes.running.get(node)?.exited) ?? expect.unreachable()
  expect([code, codeOf(stderr)]).toEqual([1, 'LOG_DIVERGED'])
  expect(stderr).toContain('--join')
  expect(existsSync(join(nodes.root, node, 'metastore/paxos/acceptor'))).toBe(true)
}

it('an emptied founder rejoins its cluster', async () => {
  const nodes = await growFromOne()
  await nodes.wipe('n1')
  nodes.start('n1')
  expect(await nodes.write('n1', 'late')).toBe(1)
  await nodes.expectHealthy(three)
})

it('a founder that is restored to the time before the growth rejoins its cluster', async () => {
  let backup = ''
  const nodes = await growFromOne(async founder => {
    backup = await founder.backUp('n1')
  })
  await nodes.wipe('n1', backup)
  nodes.start('n1')
  expect(await nodes.write('n1', 'late')).toBe(1)
  await nodes.expectHealthy(three)
})

it('a founder with a second log stops when the others return, and stays stopped', async () => {
  const nodes = await growFromOne()
  await Promise.all([nodes.wipe('n1'), nodes.stop('n2'), nodes.stop('n3')])
  nodes.start('n1')
  await nodes.write('n1', 'in a second log')
  nodes.start('n2')
  await expectDiverged(nodes, 'n1')
  await nodes.stop('n2')
  nodes.start('n1')
  await expectDiverged(nodes, 'n1')

  await nodes.wipe('n1')
  nodes.start('n1', { peers: three, flags: ['--join'] })
  for (const node of ['n2', 'n3']) nodes.start(node)
  await nodes.expectHealthy(three)
  expect([...(await nodes.read('n1')).keys()]).toEqual(['early'])
})

it('a restored node waits for the absent node, and then nothing is lost', async () => {
  const nodes = await restoreAfterSwitch()
  nodes.start('n3')
  await nodes.start('n2').until((_, log) => /start n1; .* --assume-loss/.test(log))
  nodes.start('n1')
  expect(await nodes.write('n2', 'new')).toBe(2)
  await nodes.expectHealthy(three)
})

it('accepting the loss makes offsets jump once, and fences the absent node', async () => {
  const nodes = await restoreAfterSwitch()
  nodes.start('n2', { peers: three, flags: ['--assume-loss'] })
  nodes.start('n3')
  expect(await nodes.write('n3', 'new')).toBe(2 ** 32 + 1)
  nodes.start('n1')
  await expectDiverged(nodes, 'n1')

  await nodes.wipe('n1')
  nodes.start('n1', { peers: three, flags: ['--join'] })
  await nodes.expectHealthy(three)
  expect((await nodes.cli(three, 'health')).stdout).toContain('remove --assume-loss')
  expect([...(await nodes.read('n1')).keys()]).toEqual(['early', 'new'])
})
