// One broker process has a wrong clock, in the kinds of cluster that the simulation's `clocks` scenario lacks.
//
// Areas: broker/core/engine/time

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { clockCheckMs } from '../../../broker/core/engine/time/clock-guard.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { startLogServer } from '../../../broker/start/start-log-server.ts'
import {
  clusterSecret,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const hourMs = 3_600_000

interface SkewedBroker {
  readonly url: string
  /** Sets its clock two hours ahead. */
  readonly goWrong: () => void
  readonly findings: () => Promise<readonly string[]>
}

async function startSkewed(args: readonly string[]): Promise<SkewedBroker> {
  const root = temporaryDirectory()
  const [module, flag, secret] = ['skew.cjs', 'wrong', 'secret'].map(name => join(root, name)) as [
    string,
    string,
    string,
  ]
  writeFileSync(secret, clusterSecret, { mode: 0o600 })
  writeFileSync(
    module,
    `const wall = Date.now
    let ms = 0
    setInterval(() => { if (require('fs').existsSync(${JSON.stringify(flag)})) ms = ${2 * hourMs} }, 50).unref()
    Date.now = () => wall() + ms`,
  )
  const broker = await startBrokerProcess({
    data: join(root, 'data'),
    args: ['--node', 'n1', '--cluster-secret-file', secret, ...args],
    env: { NODE_OPTIONS: `--require ${module}` },
  })
  onTestFinished(async () => void (await broker.kill('SIGKILL')))
  const { url } = broker
  const findings = async (): Promise<readonly string[]> => {
    const response = await fetch(`${url.replace('ws', 'http')}/health`)
    const health = (await response.json()) as { findings: readonly { code: string }[] }
    return health.findings.map(({ code }) => code)
  }
  return { url, goWrong: () => writeFileSync(flag, ''), findings }
}

/** Writes a row with an hour to live, and waits until the broker's wrong clock is overruled. */
async function overrule(broker: SkewedBroker): Promise<void> {
  await withClient(broker, async client => {
    await client.admin().createTable('claims')
    await client.table('claims').put('order', 'first', { ttlMs: hourMs })
  })
  broker.goWrong()
  await expect.poll(broker.findings).toContain('CLOCK_OVERRULED')
  await sleep(2 * clockCheckMs)
}

async function expectRow(broker: SkewedBroker): Promise<void> {
  await sleep(3 * clockCheckMs)
  const row = await withClient(broker, client => client.table('claims').get('order'))
  expect(row?.value).toBe('first')
}

it('a broker with `storage` does not follow its overruled clock once the others have left', async () => {
  const brokers = await storageBrokers()
  const others = [
    await brokers.start({ node: 'n2', clusterSecret }),
    await brokers.start({ node: 'n3', clusterSecret }),
  ]
  const broker = await startSkewed(['--storage', brokers.spec()])
  await overrule(broker)
  for (const other of others) await other.close()
  await expect.poll(broker.findings).toContain('CLOCK_UNDECIDED')
  await expectRow(broker)
  await brokers.start({ node: 'n2', clusterSecret })
  await expect.poll(broker.findings).toContain('CLOCK_OVERRULED')
  await expectRow(broker)
})

it('log servers overrule the only broker, also while they restart', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const peers = nodes.peersOf(...nodeNames)
  const start = async (node: 'n2' | 'n3'): ReturnType<typeof startLogServer> => {
    const flags = { node, peers, clusterSecret, roles: ['logserver'], data: nodes.data(node) }
    const server = await startLogServer({
      settings: resolveSettings({ flags }),
      logger: silentLogger,
      onFatal: error => expect.unreachable(error.message),
    })
    onTestFinished(() => server.close())
    return server
  }
  const [broker, ...servers] = await Promise.all([
    startSkewed(['--peers', peers.join()]),
    start('n2'),
    start('n3'),
  ])
  await overrule(broker)
  for (const server of servers) await server.close()
  await sleep(2 * clockCheckMs)
  await start('n2')
  await expectRow(broker)
})
