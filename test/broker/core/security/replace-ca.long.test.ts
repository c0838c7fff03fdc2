// Follows "Replacing the CA" in docs/operate/security.md on three nodes.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import {
  type NodeName,
  nodeNames,
  produceNumbers,
  ThreeNodes,
} from '../../../support/broker/cluster/three-nodes.ts'
import { TestCa, writeCertificate } from '../../../support/broker/core/security/certificates.ts'
import { until } from '../../../support/until.ts'

const [oldCa, newCa] = [new TestCa('old'), new TestCa('new')]

async function startCluster() {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const file = (node: NodeName, extension: string): string =>
    join(nodes.root, `${node}.${extension}`)
  const trust = (node: NodeName, ...cas: readonly TestCa[]): void =>
    writeFileSync(file(node, 'ca'), cas.map(({ cert }) => cert).join(''), { mode: 0o644 })
  const issue = (node: NodeName, ca: TestCa): void =>
    void writeCertificate(nodes.root, node, ca.issue({ names: [node] }))
  const logged = new Set<string>()
  const options = (node: NodeName): StartBrokerOptions => ({
    peers: nodes.peersOf(...nodeNames).map(peer => peer.replace('ws:', 'wss:')),
    peerTlsCertFile: file(node, 'crt'),
    peerTlsKeyFile: file(node, 'key'),
    peerTlsCaFile: file(node, 'ca'),
    tlsReloadIntervalMs: 200,
    logger: { ...silentLogger, info: (_, message) => void logged.add(`${node} ${message}`) },
  })
  const loaded = (node: NodeName): Promise<boolean> =>
    until(() => logged.delete(`${node} loaded a new certificate`))
  const problems = (node: NodeName): string | undefined =>
    nodes.running.get(node)?.broker.health().problems.join()
  const healthy = (): Promise<boolean> =>
    until(() => nodeNames.every(node => problems(node) === ''))
  for (const node of nodeNames) {
    trust(node, oldCa)
    issue(node, oldCa)
  }
  await nodes.startAll(options)
  await healthy()
  return { nodes, options, trust, issue, loaded, problems, healthy }
}

it('replaces the CA while the cluster accepts writes, with a restart after each change', async () => {
  const { nodes, options, trust, issue, loaded, healthy } = await startCluster()
  const steps: readonly ((node: NodeName) => void)[] = [
    node => trust(node, oldCa, newCa),
    node => issue(node, newCa),
    node => trust(node, newCa),
  ]
  for (const step of steps) {
    for (const [i, node] of nodeNames.entries()) {
      step(node)
      await loaded(node)
      // Another node restarts, so that its connections test the reloaded files.
      const other = nodeNames.at(i - 1) as NodeName
      await nodes.stop(other)
      await nodes.withClient(client => produceNumbers(client, 10))
      await nodes.start(other, options(other))
      await healthy()
    }
  }
  expect(await nodes.withClient(client => client.admin().listOffsets('t', 'end'))).toMatchObject([
    { offset: 90 },
  ])
})

it('is degraded while a node is a step ahead of the others', async () => {
  const { trust, issue, problems, healthy } = await startCluster()
  issue('n1', newCa)
  await until(() => problems('n1')?.includes('the previous certificate is still in use'))
  trust('n1', oldCa, newCa)
  await until(() => problems('n1')?.includes('new TLS connections to n2 fail'))
  for (const node of nodeNames) trust(node, oldCa, newCa)
  await healthy()
  issue('n2', newCa)
  trust('n1', newCa)
  await until(() => problems('n1')?.includes('new TLS connections to n3 fail'))
  issue('n3', newCa)
  await healthy()
})
