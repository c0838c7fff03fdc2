// Adds a mirror to a fixture of write-fixture.ts, for stored-mirrors.long.test.ts. The release mirrors the trimmed log
// of `killed` with `--acks both`, and is killed. `mirror.json.gz` is the bucket, and `mirrored.tar.gz` the primary.
//
// Usage: node dist/test/compatibility/upgrade/write-mirror-fixture.js BUILT-RELEASE test/fixtures/format-N

import { execFile, execFileSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { bucket, fakeS3Env, startFakeS3 } from '../../support/loglets/s3/fake-s3.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { dumpOf } from './backend-dump.ts'
import { contentsOf } from './contents.ts'
import { type BucketFixture } from './fixture.ts'
import { clockAt, forgetMachine, tarOptions, writtenAt } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-mirror-fixture.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const { cli, client } = await releaseIn(folder)
const s3 = await startFakeS3()
await withDirectory(async data => {
  execFileSync('tar', ['-xzf', resolve(target, 'killed.tar.gz'), '-C', data])
  const env = { ...clockAt(writtenAt + 600_000), ...fakeS3Env }
  execFileSync(process.execPath, [cli, 'log', 'takeover', '--data', data])
  const broker = await startBrokerProcess({ data, cli, env })
  process.once('exit', () => broker.child.kill('SIGKILL'))
  const spec = `s3://${bucket}/log?endpoint=${s3.endpoint}`
  const mirror = ['log', 'mirror', spec, '--acks', 'both', '--url', broker.url]
  await promisify(execFile)(process.execPath, [cli, ...mirror])
  const sdk = await client.connect(broker.url)
  await sdk.producer().send('orders', { value: 'after the checkpoint', timestamp: writtenAt })
  await sdk.close()
  const contents = await contentsOf(broker.url)
  await broker.kill('SIGKILL')
  const fixture: BucketFixture = { objects: dumpOf(s3.objects), contents }
  // An existing fixture is never overwritten.
  await writeFile(resolve(target, 'mirror.json.gz'), gzipSync(JSON.stringify(fixture)), {
    flag: 'wx',
  })
  await forgetMachine(data)
  const archive = resolve(target, 'mirrored.tar.gz')
  execFileSync('tar', [...tarOptions, '-czf', archive, '-C', data, '.'])
})
await s3.close()
