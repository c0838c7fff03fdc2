// Writes the fixture for stored-long-run.test.ts: the data directory of a killed broker, with a copied segment that has
// filler markers. After a downtime of 30 days, log time was corrected. After another one, the clock is still doubted.
//
// Usage: node dist/test/compatibility/upgrade/write-long-run-fixture.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Client } from '../../../client/index.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { addFillers, fillerSpec } from './add-fillers.ts'
import { clockAt, forgetMachine, tarOptions, writtenAt } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined) {
  throw new Error('usage: write-long-run-fixture.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
}
const archive = resolve(target, 'long-run.tar.gz')
if (existsSync(archive)) throw new Error(`${archive} exists, and must not change`)
const { cli, client } = await releaseIn(folder)
const dayMs = 86_400_000

await withDirectory(async data => {
  const boot = async (day: number, work: (sdk: Client) => Promise<unknown>): Promise<void> => {
    const args = ['--log-retention-ms', '-1', ...(day < 0 ? ['--loglet', fillerSpec] : [])]
    const broker = await startBrokerProcess({
      data,
      cli,
      env: clockAt(writtenAt + day * dayMs),
      args,
    })
    process.once('exit', () => broker.child.kill('SIGKILL'))
    const sdk = await client.connect(broker.url)
    await sdk.producer().send('days', { value: String(day), timestamp: writtenAt })
    await work(sdk)
    await sdk.close()
    await broker.kill(day > 0 ? 'SIGKILL' : 'SIGTERM')
    await forgetMachine(data)
  }
  await boot(-30, async () => {})
  await addFillers(data, 5)
  await boot(0, async sdk => {
    await sdk.admin().confirmTime(writtenAt)
    await sdk.admin().switchLog('file,segment.bytes=65536')
    await sdk.admin().moveSegment(0, 'file,segment.bytes=65536')
  })
  await boot(30, sdk => sdk.jobs('mail').add('', { id: 'tomorrow', delayMs: dayMs }))
  execFileSync('tar', [...tarOptions, '-czf', archive, '-C', data, '.'])
})
