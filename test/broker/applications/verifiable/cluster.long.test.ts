// All checkpoints that three nodes sign agree, while the maintenance leader is killed, the log is switched and
// retention runs.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { newSigningKey } from '../../../../broker/applications/verifiable/tlog/checkpoint.ts'
import { parseSignedTree } from '../../../../broker/cli/proof/remote-tree.ts'
import { connect } from '../../../../client/index.ts'
import {
  config,
  expectError,
  expectTree,
  numbered,
} from '../../../support/broker/applications/verifiable/ledger.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { ClusterOfProcesses } from '../../../support/cluster.ts'
import { httpUrl, metric } from '../../../support/metrics-page.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { verifyWithGo } from './sumdb.ts'

/** Keeps the writer and the auditor from using a whole core each. */
const paceMs = 50

it('checkpoints agree across kills, failover, log switches and retention', async () => {
  const directory = temporaryDirectory()
  const cluster = await ClusterOfProcesses.start(directory)
  const client = await connect(cluster.urls)
  onTestFinished(() => client.close().then(() => cluster.close()))
  const admin = client.admin()
  const nodes = [0, 1, 2]
  const brokerAt = (node: number) => ({ url: cluster.urls[node] as string })
  const fetchCheckpoint = (node: number) =>
    connected(brokerAt(node).url, to =>
      to.call('fetchCheckpoint', { topic: 'audit', partition: 0 }),
    )
  const keyFile = (node: number): string => join(directory, `n${node + 1}`, 'data/proof.key')

  // Nodes create no key of their own. The third one gets the wrong key first.
  await expectError(admin.createTopic('audit', { config }), 'INVALID_CONFIG', 'need a signing key')
  const privateKey = newSigningKey()
  for (const node of nodes) writeFileSync(keyFile(node), privateKey, { mode: 0o600 })
  await admin.createTopic('audit', { config })
  const key = (await fetchCheckpoint(0))['key'] as string
  await cluster.kill(2)
  rmSync(keyFile(2))
  writeFileSync(keyFile(2), newSigningKey(), { mode: 0o600 })
  await cluster.startNode(2)
  await expectError(fetchCheckpoint(2), 'INVALID_CONFIG', 'is not the key that signs audit[0]')
  writeFileSync(keyFile(2), privateKey)

  const checkpoints = new Set<string>()
  let [written, signedSize] = [0, 0]
  const stop = new AbortController()
  const producer = client.producer()
  const writing = (async () => {
    for (; !stop.signal.aborted; written += 20)
      await Promise.all([
        sleep(paceMs),
        ...numbered(written, written + 20).map(record => producer.send('audit', record)),
      ])
  })()
  /** Collects checkpoints from all nodes that respond, until they cover `size` records. */
  const collect = (size = written + 1): Promise<boolean> =>
    until(async () => {
      await sleep(paceMs)
      for (const node of nodes.filter(each => cluster.isUp(each))) {
        const response = await fetch(
          httpUrl(brokerAt(node), '/topics/audit/partitions/0/checkpoint'),
        )
        const text = await response.text()
        if (!response.ok) continue
        const signed = parseSignedTree(text, 'the response')
        expect(signed.size).toBeGreaterThanOrEqual(signedSize)
        signedSize = signed.size
        checkpoints.add(text)
      }
      return signedSize >= size
    })
  const jobLeader = (): Promise<{ node: number }> =>
    until(async () => {
      for (const node of nodes)
        if ((await metric(brokerAt(node), 'logloom_verifiable_lag_records{topic="audit"}')) >= 0)
          return { node }
      return undefined
    })

  await admin.alterTopic('audit', { 'retention.bytes': '1' })
  for (const spec of ['striped:2:native', 'native']) {
    await collect()
    const { node } = await jobLeader()
    await cluster.kill(node)
    await collect()
    await cluster.startNode(node)
    await admin.switchLog(spec)
    await admin.alterTopic('audit', { 'retention.bytes': '1' })
  }
  await expectError(admin.switchLog('native,sync=100ms'), 'INVALID_SPEC', 'needs a durable log')
  await collect()
  stop.abort()
  await writing
  await Promise.all(nodes.map(node => cluster.kill(node)))
  await Promise.all(nodes.map(node => cluster.startNode(node)))
  await collect(written)

  expect((await admin.describeTopic('audit')).partitions[0]?.startOffset).toBeGreaterThan(0)
  const finals = await Promise.all(
    nodes.map(async node => (await fetchCheckpoint(node))['checkpoint'] as string),
  )
  expect(new Set(finals).size).toBe(1)
  expectTree(parseSignedTree(finals[0] as string, 'the response'), numbered(0, written))
  expect(checkpoints.size).toBeGreaterThanOrEqual(5)
  expect(await verifyWithGo(brokerAt(2), { key, checkpoints: [...checkpoints] })).toBe(
    `verified ${written}`,
  )
})
