// What Linux can imitate of Windows (docs/internals/design/package.md).

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { rootDirectory } from '../../repo/sources.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const cli = join(rootDirectory, 'broker/cli/logloom-win.cjs')
const fakeWindows = join(import.meta.dirname, 'fake-windows.cjs')

function run(program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd: rootDirectory, encoding: 'utf8', stdio: 'pipe' })
}

it.runIf(process.platform === 'linux')(
  'starts, runs SQL and writes files without sh or directory syncs',
  async () => {
    const [data, files] = [temporaryDirectory(), temporaryDirectory()]
    const args = ['--sql', '--authentication', 'required']
    const broker = await startBrokerProcess({ cli, data, args, preload: [fakeWindows] })
    onTestFinished(() => broker.stop())
    expect(readFileSync(join(data, 'LOCK'), 'utf8')).toContain(' beat ')
    const tokenFile = join(data, 'admin.token')
    const client = await connect(broker.url, { token: readFileSync(tokenFile, 'utf8').trim() })
    await client.producer().send('notes', { value: { n: 7 } })
    expect((await client.sql('select n::int as n from notes')).rows).toEqual([{ n: 7 }])
    await client.close()
    const logloom = ['-r', fakeWindows, cli, '--url', broker.url, '--token-file', tokenFile]
    run(process.execPath, ...logloom, 'snapshot', 'create', join(files, 'backup'))
    run(process.execPath, ...logloom, 'sql', 'select 1', '--output', join(files, 'one.csv'))
    expect(await broker.kill('SIGTERM')).toBe(0)
  },
)

it('checks the launcher out with LF, and the batch file with CRLF', () => {
  const attributes = run('git', 'check-attr', 'eol', 'broker/cli/logloom.cjs', 'broker/cli/run.cmd')
  expect(attributes).toMatch(/cjs: eol: lf\n.*cmd: eol: crlf/)
})

it('passes the arguments of `npm start` through the script that Windows replaces', () => {
  expect(run('npm', 'start', '--', '--help')).toContain('Usage: logloom start')
})
