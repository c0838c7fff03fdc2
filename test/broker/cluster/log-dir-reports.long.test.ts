// A node without a broker serves no HTTP, so the brokers report its log directories.

import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { startLogServer } from '../../../broker/start/start-log-server.ts'
import { run } from '../../support/broker/cli/cli-process.ts'
import { nodeNames, produceNumbers, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'

it('brokers report the directories of a log server', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const flags = {
    node: 'n3',
    peers: nodes.peersOf(...nodeNames),
    clusterSecret: 'a secret that the tests share',
    roles: ['logserver'],
    data: nodes.data('n3'),
  }
  const [logServer] = await Promise.all([
    startLogServer({
      settings: resolveSettings({ flags }),
      logger: silentLogger,
      onFatal: () => {},
    }),
    nodes.start('n1'),
    nodes.start('n2'),
  ])
  onTestFinished(() => logServer.close())
  const client = await nodes.connect('n1')
  onTestFinished(() => client.close())
  const admin = client.admin()
  const wait = { timeout: 20_000 }
  const disk = join(nodes.root, 'disk')
  // Directories can be added once the node has learned the feature level.
  const add = () => logServer.reloadLogDirs({ logDirs: [disk], lostLogDirs: [] }).then(() => true)
  await expect.poll(add, wait).toBe(true)
  await admin.sealLog()
  await produceNumbers(client, 1000)

  const reported = async () =>
    (await admin.describeCluster()).nodes
      .find(({ node }) => node === 'n3')
      ?.logDirs?.find(({ path }) => path === disk)
  await expect.poll(async () => (await reported())?.writtenBytes, wait).toBeGreaterThan(3000)
  expect((await admin.describeLog()).segments.at(-1)).toMatchObject({ nodes: nodeNames })
  const { stdout } = await run(['cluster', 'describe', '--url', nodes.running.get('n1')?.url ?? ''])
  expect(stdout).toMatch(/^n3 +\S+\/disk +online +\S+ KiB /m)

  const online = async (): Promise<string[]> => {
    const pages = [...nodes.running.values()].map(async ({ port }) =>
      (await fetch(`http://127.0.0.1:${port}/metrics`)).text(),
    )
    const lines = (await Promise.all(pages)).join('\n').split('\n')
    return lines.filter(line => line.startsWith('logloom_log_dir_online') && line.includes(disk))
  }
  const series = `logloom_log_dir_online{node="n3",path="${disk}"}`
  await expect.poll(online, wait).toEqual([`${series} 1`])

  await rename(join(disk, 'loglets'), join(disk, 'elsewhere'))
  await expect.poll(online, wait).toEqual([`${series} 0`])
  const problems = async () => (await admin.health()).problems.join('\n')
  await expect.poll(problems, wait).toMatch(/check the disk of .*\/disk: .* \(node n3\)/)
})
