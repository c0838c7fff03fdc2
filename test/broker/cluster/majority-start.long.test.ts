// Starting a cluster with a majority of its nodes, and losing a majority of its data directories.

import { readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { type RunningCommand, start as startCommand } from '../../support/broker/cli/cli-process.ts'
import { send } from '../../support/broker/cluster/storage-brokers.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const names = ['n1', 'n2', 'n3']
let directory: string
let peers: readonly string[]
const running: RunningBroker[] = []

beforeEach(async () => {
  directory = temporaryDirectory()
  peers = await Promise.all(names.map(async name => `${name}=ws://127.0.0.1:${await freePort()}`))
})

afterEach(() => stopAll())

async function stopAll(): Promise<void> {
  await Promise.all(running.splice(0).map(broker => broker.close()))
}

function start(node: string): Promise<RunningBroker> {
  return startWith(node, {})
}

async function startWith(node: string, options: StartBrokerOptions): Promise<RunningBroker> {
  const clusterSecret = 'a secret that the tests share'
  const data = join(directory, node)
  const broker = await startBroker({ node, peers, clusterSecret, data, port: 0, ...options })
  running.push(broker)
  return broker
}

/** Does not wait for it to serve. */
function startProcess(node: string): RunningCommand {
  const secret = join(directory, 'secret')
  writeFileSync(secret, 'a secret that the tests share', { mode: 0o600 })
  const args = ['--node', node, '--peers', peers.join(), '--cluster-secret-file', secret]
  return startCommand(['start', '--data', join(directory, node), '--port', '0', ...args])
}

it('a majority is enough, even at the first start; the others join later', async () => {
  const [first] = await Promise.all([start('n1'), start('n2')])
  const client = await connect(first.url)
  const producer = client.producer()
  await producer.send('t', { value: 'kept' })
  expect(first.broker.health()).toMatchObject({
    status: 'degraded',
    problems: [expect.stringContaining('node n3')],
  })
  const third = await start('n3')
  await until(() => third.broker.health().status === 'ok')
  expect(first.broker.health()).toMatchObject({ status: 'ok', problems: [] })
  await producer.close()
  await client.close()
})

it('assumeLoss makes offsets jump although a node has never started', async () => {
  const majority = names.slice(0, 2)
  const [first] = await Promise.all(majority.map(start))
  await send(first as RunningBroker, 'a')
  await stopAll()
  const restored = await Promise.all(majority.map(node => startWith(node, { assumeLoss: true })))
  const ends = restored.map(({ broker }) => broker.topicByName('t')?.partitions[0]?.next)
  expect(ends).toEqual([1 + 2 ** 32, 1 + 2 ** 32])
})

it('two empty directories create a new cluster, which rejects the remaining one unchanged', async () => {
  const [, , third] = await Promise.all(names.map(start))
  await until(() => third?.broker.health().status === 'ok')
  await stopAll()
  for (const node of ['n2', 'n3']) await rm(join(directory, node), { recursive: true, force: true })
  await Promise.all([start('n2'), start('n3')])
  await expect(start('n1')).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
})

it('the remaining node reports that the other two votes are lost, and refers to the manual', async () => {
  const [first, ...others] = await Promise.all(names.map(start))
  if (first === undefined) throw new Error('no node')
  // The votes are bound to the directories once the metastore has recorded them.
  const acceptorFile = join(directory, 'n1', 'metastore', 'paxos', 'acceptor')
  await until(() => readFileSync(acceptorFile, 'utf8').includes('n3@'))
  for (const each of others) await each.close()
  running.splice(1)
  await until(() =>
    first.broker.health().problems.join().includes('too few nodes are up to remove'),
  )
  expect(first.broker.health().problems.join()).not.toContain('`logloom cluster remove')
  for (const node of ['n2', 'n3']) await rm(join(directory, node), { recursive: true, force: true })
  // They find no quorum, and wait until they are stopped.
  const waiting = ['n2', 'n3'].map(node => startProcess(node))
  await until(() => first.broker.health().problems.join().includes('n2, n3 have new data'))
  await until(() => {
    const { status, problems } = first.broker.health()
    const isReported = problems.join().includes('"Two of three data directories are lost"')
    return status === 'unavailable' && isReported
  })
  const client = await connect(first.url)
  await expect(client.admin().removeNode('n2')).rejects.toMatchObject({
    code: 'TOO_FEW_NODES',
    hint: expect.stringContaining('docs/operate/recover-cluster.md'),
  })
  await client.close()
  for (const each of waiting) {
    each.child.kill('SIGKILL')
    await each.exited
  }
})
