// Writes the fixture for stored-sorted.test.ts: the data directory of a killed broker whose stripes have sorted files.
//
// Usage: node dist/test/compatibility/upgrade/write-sorted-fixture.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { untilSorted } from '../../support/broker/until-sorted.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { forgetMachine, pastClock, tarOptions, writtenAt } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined) {
  throw new Error('usage: write-sorted-fixture.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
}
const archive = resolve(target, 'sorted.tar.gz')
if (existsSync(archive)) throw new Error(`${archive} exists, and must not change`)
const { cli, client } = await releaseIn(folder)
const partitions = 4

await withDirectory(async data => {
  const args = ['--log-retention-ms', '-1', '--loglet', 'striped:2:file,segment.bytes=16384']
  const broker = await startBrokerProcess({ data, cli, env: pastClock, args })
  process.once('exit', () => broker.child.kill('SIGKILL'))
  const sdk = await client.connect(broker.url)
  await sdk.admin().createTopic('keyed', { partitions })
  const producer = sdk.producer()
  for (let offset = 0; offset < 200; offset++) {
    const send = (partition: number): Promise<unknown> =>
      producer.send(
        'keyed',
        { value: `${partition}/${offset}`, timestamp: writtenAt },
        { partition },
      )
    await Promise.all(Array.from({ length: partitions }, (_, partition) => send(partition)))
  }
  await sdk.close()
  await untilSorted(broker, 4)
  await broker.kill('SIGKILL')
  await forgetMachine(data)
  execFileSync('tar', [...tarOptions, '-czf', archive, '-C', data, '.'])
})
