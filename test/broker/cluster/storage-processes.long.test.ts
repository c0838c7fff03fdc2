// Broker processes with `storage` that are paused or killed.

import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import {
  clusterSecret,
  readAll,
  type StorageBrokers,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { type FakeRequest, fakeS3Env } from '../../support/loglets/s3/fake-s3.ts'
import { pauseProcess } from '../../support/pause-process.ts'
import { until } from '../../support/until.ts'

/** Its requests are signed with the access key `name`. */
async function startProcess(
  { root, spec }: StorageBrokers,
  name: string,
  ...args: readonly string[]
): Promise<BrokerProcess> {
  const started = await startBrokerProcess({
    data: join(root, name),
    args: ['--storage', spec(), ...args],
    env: { ...fakeS3Env, AWS_ACCESS_KEY_ID: name },
  })
  onTestFinished(async () => void (await started.kill('SIGKILL')))
  return started
}

const isFrom = (name: string, { headers }: FakeRequest): boolean =>
  headers.authorization?.includes(`Credential=${name}/`) === true

it('a process that was paused in the middle of a trim deletes nothing once it is fenced', async () => {
  const brokers = await storageBrokers()
  const { s3 } = brokers
  const old = await startProcess(brokers, 'old')
  let isPaused = false
  // The next step after this listing is to delete the first segment's objects.
  s3.after = request => {
    const isListing = /^log\/000000-\w+\/$/.test(request.query.get('prefix') ?? '')
    if (!isPaused && isListing && isFrom('old', request)) {
      pauseProcess(old.child)
      isPaused = true
    }
    return undefined
  }
  const client = await connect(old.url)
  const admin = client.admin()
  await client.producer().send('obsolete', { value: 'x' })
  await admin.deleteTopic('obsolete')
  await admin.sealLog()
  await client.producer().send('t', { value: 'kept' })
  const start = (await admin.describeLog()).segments.at(-1)?.start ?? 0
  await Promise.all([
    expect(admin.trimLog(start)).rejects.toThrow(),
    until(() => isPaused).then(() => client.close({ timeoutMs: 0 })),
  ])
  const successor = await brokers.start()
  s3.requests.length = 0
  old.child.kill('SIGCONT')

  expect(await old.exited).toBe(1)
  await expect.poll(old.stderr).toContain('NODE_FENCED')
  const isChange = ({ method, key }: FakeRequest): boolean =>
    method === 'DELETE' || method === 'POST' || (method === 'PUT' && key === 'log/metastore')
  const changes = s3.requests.filter(request => isFrom('old', request) && isChange(request))
  expect(changes.map(({ method, key }) => `${method} ${key}`)).toEqual([])
  expect(await readAll(successor)).toEqual(['kept'])
})

it('a broker with a new name takes over the tasks of killed ones, and can remove them', async () => {
  const brokers = await storageBrokers()
  const names = ['one', 'two']
  const killed = await Promise.all(
    names.map(name =>
      startProcess(brokers, name, '--node', name, '--cluster-secret', clusterSecret),
    ),
  )
  for (const broker of killed) await send(broker, 'acked')
  await Promise.all(killed.map(broker => broker.kill('SIGKILL')))

  const running = await brokers.start({ node: 'three', clusterSecret })
  const { broker } = running
  await until(() => broker.isLeader)
  expect([broker.liveSessions, broker.coordinator('group')?.node]).toEqual([1, 'three'])
  await expect.poll(() => broker.health().status).toBe('ok')
  expect(await readAll(running)).toEqual(['acked', 'acked'])
  await withClient(running, async client => {
    const admin = client.admin()
    const listed = async (): Promise<readonly string[]> =>
      (await admin.describeCluster()).nodes.map(({ node }) => node)
    // On a slow machine they may have been removed already.
    for (const node of names)
      await admin
        .removeNode(node)
        .catch(error => expect(error).toMatchObject({ code: 'UNKNOWN_NODE' }))
    expect(await listed()).toEqual(['three'])
  })
})
