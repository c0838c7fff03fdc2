// Writes the fixtures for stored-applications.test.ts: ZooKeeper nodes and a verifiable topic, in a snapshot and in the
// data directory of a killed broker. They are apart from those of write-fixture.ts, whose log does not always sync.
//
// Usage: node dist/test/compatibility/upgrade/write-application-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { verifiableConfigKey } from '../../../wire/verifiable.ts'
import { freePort } from '../../harness/free-port.ts'
import { ZooKeeperClient } from '../../support/broker/applications/zookeeper/client.ts'
import { createModes, op, perms } from '../../support/broker/applications/zookeeper/requests.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import {
  type ApplicationFixture,
  type ApplicationState,
  applicationStateOf,
  writeFixtureKey,
} from './application-state.ts'
import { forgetMachine, pastClock, tarOptions, writtenAt } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-application-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const { cli, client } = await releaseIn(folder)

await withDirectory(async directory => {
  const [data, port] = [join(directory, 'data'), await freePort()]
  const start = async (...more: string[]) => {
    const args = ['--zookeeper-port', `${port}`, '--proof-key-file', writeFixtureKey(directory)]
    const started = await startBrokerProcess({
      data,
      cli,
      env: pastClock,
      args: [...args, ...more],
    })
    process.once('exit', () => started.child.kill('SIGKILL'))
    return started
  }
  /** Appends records up to offset `end`. @returns the state once they are hashed */
  const append = async (
    url: string,
    zk: ZooKeeperClient,
    from: number,
    end: number,
  ): Promise<ApplicationState> => {
    const sdk = await client.connect(url)
    const config = { [verifiableConfigKey]: 'true', 'retention.ms': '-1' }
    if (from === 0) await sdk.admin().createTopic('audit', { partitions: 1, config })
    const records = Array.from({ length: end - from }, (_, i) => {
      return { topic: 'audit', value: `event ${from + i}`, timestamp: writtenAt }
    })
    await sdk.producer().sendBatch(records)
    await sdk.close()
    return until(async () => {
      const state = await applicationStateOf(url, zk)
      return state.tree[0] === String(end) && state
    })
  }

  let broker = await start('--loglet', 'file,segment.bytes=65536')
  let zk = await ZooKeeperClient.connect({ port, timeoutMs: 40_000 })
  const acl = [
    { perms: perms.read, scheme: 'ip', id: '127.0.0.0/8' },
    { perms: perms.all, scheme: 'auth', id: '' },
  ]
  await zk.call(op.auth('digest', 'user:password'))
  await zk.call(op.create('/größe', null, { acl }))
  await zk.call(op.multi(op.createContainer('/locks', Uint8Array.of(0, 255)), op.create('/jobs')))
  for (let i = 0; i < 3; i++)
    await zk.call(op.create('/jobs/', 'job', { mode: createModes.sequential }))
  await zk.call(op.delete('/jobs/0000000001'))
  const snapshot = await append(broker.url, zk, 0, 300)
  const path = resolve(target, 'applications.snapshot')
  execFileSync(process.execPath, [cli, 'snapshot', 'create', path, '--url', broker.url])
  await zk.call(op.create('/locks/holder', '', { mode: createModes.ephemeral }))
  await broker.kill('SIGTERM')

  // Stop persisting the state, so that the next start has to replay the commands that follow.
  broker = await start('--state-commit-interval-ms', '3600000')
  zk = await ZooKeeperClient.connect({ port, session: zk.session })
  await zk.call(op.multi(op.check('/jobs', 0), op.setData('/jobs', 'changed')))
  await zk.call(op.setAcl('/jobs/0000000000', acl.slice(0, 1)))
  const killed = await append(broker.url, zk, 300, 310)
  await broker.kill('SIGKILL')
  await forgetMachine(data)
  execFileSync('tar', [
    ...tarOptions,
    '-czf',
    resolve(target, 'applications.tar.gz'),
    '-C',
    data,
    '.',
  ])
  const { id, password } = zk.session
  const session = { id: String(id), password: Buffer.from(password).toString('hex') }
  const fixture: ApplicationFixture = { snapshot, killed, session }
  const text = `${JSON.stringify(fixture, undefined, 1)}\n`
  await writeFile(resolve(target, 'applications.json'), text, { flag: 'wx' })
})
