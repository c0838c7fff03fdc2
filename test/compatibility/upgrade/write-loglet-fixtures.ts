// Writes the fixtures for stored-loglets.long.test.ts. For S3, etcd, ZooKeeper and `sync=`, each is a log with a
// moved, a sealed and an open segment, left by kill -9. Each archive holds `data/`, `backend.json` and `contents.json`.
//
// Usage, with LOGLOOM_TEST_ENGINES set:
//   node dist/test/compatibility/upgrade/write-loglet-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { pageBlocks } from '../../../loglets/block/index-page.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { openZooKeeper } from '../../../loglets/zookeeper/session.ts'
import { startZooKeeper } from '../../support/backends/zookeeper-server.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { bucket, fakeS3Env, startFakeS3 } from '../../support/loglets/s3/fake-s3.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type BackendDump, dumpOf, dumpZooKeeper } from './backend-dump.ts'
import { contentsOf } from './contents.ts'
import { forgetMachine, pastClock, tarOptions, writtenAt } from './fixture-clock.ts'
import { type Release, releaseIn } from './release.ts'

interface Backend {
  readonly spec: string
  /** Returns the content and stops the server. */
  readonly finish: () => Promise<BackendDump>
}

const backends: Readonly<Record<string, () => Promise<Backend>>> = {
  s3: async () => {
    const s3 = await startFakeS3()
    const spec = `s3://${bucket}/log?endpoint=${s3.endpoint}`
    return { spec, finish: () => s3.close().then(() => dumpOf(s3.objects)) }
  },
  etcd: async () => {
    const etcd = await FakeEtcd.start()
    const dump = (): BackendDump =>
      dumpOf([...etcd.cluster.entries].map(([key, { value }]) => [key, value] as const))
    return { spec: `etcd://${etcd.host}/log`, finish: () => etcd.close().then(dump) }
  },
  zookeeper: async () => {
    const servers = await startZooKeeper()
    const { hosts } = servers
    const finish = async (): Promise<BackendDump> => {
      const session = openZooKeeper({ hosts, clock: nodeClock, random: nodeRandom })
      const dump = await dumpZooKeeper(session, '/log')
      await session.close()
      await servers.close()
      return dump
    }
    return { spec: `zookeeper://${hosts.join()}/log`, finish }
  },
  sync: async () => ({ spec: 'file,sync=1000ms', finish: async () => [] }),
}

async function fill({ client }: Release, url: string, spec: string): Promise<void> {
  const sdk = await client.connect(url)
  const admin = sdk.admin()
  const producer = sdk.producer({ lingerMs: 0 })
  const send = async (count: number, value: string): Promise<void> => {
    for (let i = 0; i < count; i++)
      await producer.send('orders', { key: `key ${i % 7}`, value, timestamp: writtenAt + i })
  }
  await admin.createTopic('orders', { partitions: 2 })
  await send(5, 'moved')
  await admin.switchLog(spec)
  await admin.moveSegment(0, spec)
  // More blocks than one index page has, and an entry that etcd and ZooKeeper store in parts.
  await send(pageBlocks.value + 4, 'sealed')
  await send(1, 'large '.repeat(150_000))
  await admin.switchLog(spec)
  await send(5, 'open')
  await sdk.close()
}

async function writeFixture(release: Release, backend: Backend, archive: string): Promise<void> {
  await withDirectory(async directory => {
    const data = join(directory, 'data')
    const env = { ...pastClock, ...fakeS3Env }
    const broker = await startBrokerProcess({ data, cli: release.cli, env })
    try {
      await fill(release, broker.url, backend.spec)
      const contents = await contentsOf(broker.url)
      await writeFile(join(directory, 'contents.json'), JSON.stringify(contents))
    } finally {
      await broker.kill('SIGKILL')
      await writeFile(join(directory, 'backend.json'), JSON.stringify(await backend.finish()))
    }
    await forgetMachine(data)
    // Without this machine's boot id, a `sync=` loglet opens as after a power failure.
    const leftOut = ['--exclude=cache', '--exclude=boot']
    execFileSync('tar', [...tarOptions, ...leftOut, '-czf', archive, '-C', directory, '.'])
  })
}

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-loglet-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const release = await releaseIn(folder)
for (const [name, start] of Object.entries(backends)) {
  const archive = resolve(target, `${name}.tar.gz`)
  // An existing fixture is never overwritten.
  if (!existsSync(archive)) await writeFixture(release, await start(), archive)
}
