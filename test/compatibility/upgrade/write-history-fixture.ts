// Writes the fixture for stored-history.test.ts: the data directory of a killed broker with a history window. Its log
// is trimmed, so that only a restore point leads to the deleted topic.
//
// Usage: node dist/test/compatibility/upgrade/write-history-fixture.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { forgetMachine, pastClock, tarOptions } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined) {
  throw new Error('usage: write-history-fixture.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
}
const archive = resolve(target, 'history.tar.gz')
if (existsSync(archive)) throw new Error(`${archive} exists, and must not change`)
const { cli } = await releaseIn(folder)

await withDirectory(async data => {
  const args = ['--log-retention-ms', '-1', '--loglet', 'file']
  const broker = await startBrokerProcess({ data, cli, env: pastClock, args })
  process.once('exit', () => broker.child.kill('SIGKILL'))
  const logloom = (command: string, input = ''): string =>
    execFileSync(process.execPath, [cli, ...command.split(' '), '--url', broker.url], {
      input,
      env: { ...process.env, ...pastClock },
      encoding: 'utf8',
    })
  logloom('produce early', 'gone\n')
  logloom('topic delete early')
  const { tail } = JSON.parse(logloom('health --format json')) as { tail: number }
  logloom(`log trim ${tail}`)
  logloom('produce orders', 'tea\n')
  logloom('history set 36500d')
  logloom('produce orders', 'jam\n')
  logloom('topic delete orders')
  logloom('restore --topic orders --before 3 --rename orders=restored')
  await broker.kill('SIGKILL')
  await forgetMachine(data)
  execFileSync('tar', [...tarOptions, '-czf', archive, '-C', data, '.'])
})
