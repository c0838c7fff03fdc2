// Writes the fixtures for stored-recovery.long.test.ts, both left by kill -9:
//
//   drained.tar.gz          `data/` of n2, which joined n1 and backfilled its replicas before n1 was removed
//   accepted-loss.json.gz   a bucket that lost one block before its checkpoints and one after them
//
// Usage: node dist/test/compatibility/upgrade/write-recovery-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { freePort } from '../../harness/free-port.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { bucket, fakeS3Env, startFakeS3 } from '../../support/loglets/s3/fake-s3.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { dumpOf } from './backend-dump.ts'
import { contentsOf } from './contents.ts'
import { forgetMachine, pastClock, tarOptions, writtenAt } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-recovery-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const { cli, client } = await releaseIn(folder)
const running: BrokerProcess[] = []

async function start(data: string, ...args: string[]): Promise<BrokerProcess> {
  const broker = await startBrokerProcess({ data, cli, args, env: { ...pastClock, ...fakeS3Env } })
  running.push(broker)
  return broker
}

const killAll = () => Promise.all(running.splice(0).map(broker => broker.kill('SIGKILL')))

/** One entry per record. */
async function send({ url }: BrokerProcess, prefix: string, count: number): Promise<void> {
  await using sdk = await client.connect(url)
  const producer = sdk.producer({ lingerMs: 0 })
  for (let i = 0; i < count; i++)
    await producer.send('orders', { value: `${prefix} ${i}`, timestamp: writtenAt + i })
}

async function writeDrained(root: string, archive: string): Promise<void> {
  const [data, secret] = [join(root, 'data'), join(root, 'secret')]
  await writeFile(secret, 'a secret that the tests share\n')
  const [first, second] = [
    `ws://127.0.0.1:${await freePort()}`,
    `ws://127.0.0.1:${await freePort()}`,
  ]
  const flags = (node: string, peers: string) => [
    '--node',
    node,
    '--peers',
    peers,
    '--cluster-secret-file',
    secret,
  ]
  const n1 = await start(join(root, 'n1'), ...flags('n1', `n1=${first}`))
  await using sdk = await client.connect(n1.url)
  await send(n1, 'plain', 10)
  await sdk.admin().switchLog('striped:2:native')
  await send(n1, 'striped', 10)
  await sdk.admin().addNode('n2', second)
  const n2 = await start(data, ...flags('n2', `n1=${first},n2=${second}`), '--join')
  await until(async () => (await sdk.admin().describeCluster()).nodes.every(node => !node.joining))
  await sdk.close()
  execFileSync(process.execPath, [cli, 'cluster', 'remove', 'n1', '--url', n2.url])
  await send(n2, 'open', 5)
  execFileSync(process.execPath, [cli, 'health', '--wait', '60', '--url', n2.url])
  await writeFile(join(root, 'contents.json'), JSON.stringify(await contentsOf(n2.url)))
  await killAll()
  await forgetMachine(data)
  const files = ['contents.json', 'data', 'secret']
  execFileSync('tar', [...tarOptions, '--exclude=RESERVE', '-czf', archive, '-C', root, ...files])
}

async function writeAcceptedLoss(root: string, file: string): Promise<void> {
  const s3 = await startFakeS3()
  const flags = ['--storage', `s3://${bucket}/log?endpoint=${s3.endpoint}`]
  const first = await start(join(root, 'first'), ...flags)
  await send(first, 'early', 4)
  await using sdk = await client.connect(first.url)
  await sdk.admin().sealLog()
  // A trim stores the checkpoints.
  await sdk.admin().trimLog(1, { force: true })
  await sdk.close()
  await send(first, 'late', 12)
  await killAll()
  for (const [key, bytes] of s3.objects)
    if (bytes.includes('early 2') || bytes.includes('late 2')) s3.objects.delete(key)

  const data = join(root, 'second')
  const outcome = await start(data, ...flags).then(() => 'it started', String)
  const [loss] = /loss-[0-9a-f]{8}/.exec(outcome) ?? []
  if (loss === undefined) throw new Error(`the broker reported no loss: ${outcome}`)
  await send(await start(data, ...flags, '--accept-loss', loss), 'accepted', 2)
  await killAll()
  await s3.close()
  // The ballast holds no data.
  const objects = [...s3.objects].filter(([key]) => !key.startsWith('log/reserve/'))
  await writeFile(file, gzipSync(JSON.stringify(dumpOf(objects))))
}

const writers = { 'drained.tar.gz': writeDrained, 'accepted-loss.json.gz': writeAcceptedLoss }
for (const [name, write] of Object.entries(writers)) {
  const file = resolve(target, name)
  // An existing fixture is never overwritten.
  if (existsSync(file)) continue
  await withDirectory(async root => {
    try {
      await write(root, file)
    } finally {
      await killAll()
    }
  })
}
