// Runs `logloom sql` as a process, against a broker without --sql.
//
// Areas: broker/applications/sql

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import { UsageError } from '../../../../broker/cli/base/exit-codes.ts'
import { sql as sqlCommand } from '../../../../broker/cli/sql/sql.ts'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { shellCommand } from '../../../../wire/text/shell-quote.ts'
import {
  type CommandOptions,
  cliPath,
  linesOf,
  run,
  start,
} from '../../../support/broker/cli/cli-process.ts'
import { openTerminal } from '../../../support/broker/cli/terminal.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

let broker: Awaited<ReturnType<typeof startBroker>>
beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  await produce(...[5, 150, -7].map(total => ({ total, note: `=${total}` })))
})
afterAll(() => broker.close())

async function produce(...orders: readonly object[]): Promise<void> {
  const client = await connect(broker.url)
  const producer = client.producer()
  for (const order of orders) await producer.send('orders', { value: JSON.stringify(order) })
  await client.close()
}

const argsOf = (args: readonly string[]) => ['sql', '--threads', '1', '--url', broker.url, ...args]
const sql = (args: readonly string[], o?: CommandOptions) => run(argsOf(args), o)
const endless = 'select sum(hash(range)) from range(1e18::bigint)'

it('prints rows to stdout and the summary to stderr, with parameters and as of a moment', async () => {
  const text = 'select total, total from orders where total > $1'
  const first = await sql([text, '--param', '100', '--json'])
  expect(first).toMatchObject({ code: 0, stdout: '{"total":150,"total_1":150}\n' })
  const summary = JSON.parse(first.stderr) as { position: number }
  expect(summary).toMatchObject({ command: 'SELECT', rowCount: 1, recordsRead: 3 })
  const time = new Date().toISOString()
  await expect.poll(() => Date.now()).toBeGreaterThan(Date.parse(time) + 5)
  await produce({ total: 1 })
  for (const moment of [String(summary.position), time])
    expect((await sql(['select count(*) n from orders', '--as-of', moment])).stdout).toBe('n\n3\n')
})

it.each([
  ['select 1', { file: 'x.sql' }],
  ['select 1', { output: 'x.xlsx' }],
  ['drop table orders', { output: 'x.csv' }],
  ['select 1', { csv: true }],
])('rejects %s with %j as bad usage', async (text, options) => {
  const o = { ...options, url: broker.url, format: 'json' } as const
  const unstarted = new EngineProcess({ isConfined: false })
  await expect(sqlCommand(text, unstarted, o)).rejects.toThrow(UsageError)
})

it('commits each statement of a script, but all or none of an argument', async () => {
  const script = [
    'create table t (k int primary key);',
    'insert into t values (1);',
    '-- a comment',
    'insert into t',
    '  values (1);',
    'insert into t values (2);',
  ]
  const failed = await sql([], { input: Buffer.from(`\ufeff${script.join('\r\n')}`, 'utf16le') })
  expect(failed).toMatchObject({ code: 1, stderr: expect.stringContaining('line 4 of stdin: ') })
  const open = await sql(['--file', '-'], { input: 'begin; insert into t values (3);' })
  expect(open).toMatchObject({ code: 1, stderr: expect.stringContaining('no COMMIT') })
  const atomic = await sql(['insert into t values (4); insert into t values (1)'])
  expect(atomic).toMatchObject({ code: 1, stderr: expect.stringMatching(/^logloom: SQL_ERROR/) })
  expect((await sql(['from t', '--csv'])).stdout).toBe('"k"\n1\n')
})

it('exports exact values, and keeps the old file after a failure', async () => {
  const cwd = temporaryDirectory()
  const text =
    'select note, sum(total) + 9007199254740000 n from orders where total = -7 group by 1'
  writeFileSync(join(cwd, 'o.csv'), 'old', { mode: 0o600 })
  const failing = "select if(range < 500000, range, error('late')) from range(600000)"
  expect((await sql([failing, '--output', 'o.csv'], { cwd })).stderr).toContain('late')
  expect(readFileSync(join(cwd, 'o.csv'), 'utf8')).toBe('old')
  expect((await sql([text, '--csv'])).stdout).toContain('"=-7"')
  expect((await sql([text, '--output', 'o.csv'], { cwd })).stderr).toContain('an apostrophe')
  expect(readFileSync(join(cwd, 'o.csv'), 'utf8')).toBe(
    `\ufeff"note","n"\r\n"'=-7",9007199254739993\r\n`,
  )
  expect(statSync(join(cwd, 'o.csv')).mode & 0o777).toBe(0o600)
  const large =
    "select *, [n] l from (pivot (values ('n', 9007199254740993)) _(k, x) on k using sum(x))"
  expect((await sql([large, '--output', 'o.parquet'], { cwd })).stderr).toMatch(/^SELECT 1 row /)
  await sql(["select n::text n, l[1]::text l from 'o.parquet'", '--output', 'o.ndjson'], { cwd })
  expect(readFileSync(join(cwd, 'o.ndjson'), 'utf8')).toBe(
    '{"n":"9007199254740993","l":"9007199254740993"}\n',
  )
  expect(readdirSync(cwd).sort()).toEqual(['o.csv', 'o.ndjson', 'o.parquet'])
})

it('ends a query when stdout is closed, but finishes a write', async () => {
  const reading = start(argsOf(['from range(1e18::bigint)']))
  await reading.until(stdout => stdout !== '')
  reading.child.stdout.destroy()
  expect(await reading.exited).toMatchObject({ code: 0, stderr: '' })
  const writing = start(argsOf([]), { input: 'select 1; create table after_pipe (n int)' })
  writing.child.stdout.destroy()
  expect(await writing.exited).toMatchObject({ code: 0, stderr: expect.stringContaining('CREATE') })
})

it('ends on SIGINT, says that nothing was written, and leaves no files', async () => {
  const cwd = temporaryDirectory()
  writeFileSync(join(cwd, 'in.csv'), 'a\n1\n')
  const text = `insert into orders (total) from 'in.csv'; ${endless}`
  const command = start(argsOf([text, '--output', 'o.csv']), { cwd, env: { TMPDIR: cwd } })
  await until(() => readdirSync(cwd).some(name => name.startsWith('logloom-sql-')))
  command.child.kill('SIGINT')
  expect(await command.exited).toMatchObject({
    code: 'SIGINT',
    stderr: expect.stringContaining('canceled; nothing was written'),
  })
  expect(readdirSync(cwd).filter(name => name !== 'node-compile-cache')).toEqual(['in.csv'])
})

// util-linux's `script` provides the terminal.
it.runIf(process.platform === 'linux')('has a prompt that survives Ctrl-C', async () => {
  const config = temporaryDirectory()
  const command = `exec ${shellCommand([process.execPath, cliPath, ...argsOf([])])}`
  const terminal = spawn('script', ['--quiet', '--return', '--command', command, '/dev/null'], {
    env: { PATH: process.env['PATH'], TERM: 'xterm', XDG_CONFIG_HOME: config },
  })
  onTestFinished(() => void terminal.kill())
  const closed = once(terminal, 'close')
  let screen = ''
  terminal.stdout.on('data', chunk => (screen += chunk))
  const type = async (keys: string, expected: RegExp): Promise<void> => {
    screen = ''
    terminal.stdin.write(keys)
    await expect.poll(() => screen, { timeout: 60_000 }).toMatch(expected)
  }
  await type('', /logloom=> /)
  await type('\\dt\r', /orders +topic[^]*logloom=> /)
  await type('\\d orders\r', /total +BIGINT[^]*logloom=> /)
  await type('from ord\t', /from orders/)
  await type(' -- all\r', /logloom-> /)
  await type('select max(tot\t', /total/)
  await type(');\r', /150[^]*logloom=> /)
  await type(`${endless};\r`, /running, 0:/)
  await type('\x03', /canceled[^]*logloom=> /)
  await type('begin;\r', /logloom=\*> /)
  await type('from missing;\r', /SQL_ERROR[^]*logloom=!> /)
  await type('\\q\r', /rolled back/)
  expect((await closed)[0]).toBe(0)
  const history = join(config, 'logloom/sql-history')
  expect(linesOf(readFileSync(history, 'utf8'))).toContain('from orders select max(total);')
  expect(statSync(history).mode & 0o777).toBe(0o600)
})

it.runIf(process.platform === 'linux')(
  'asks before it changes all rows or drops a table',
  async () => {
    await sql([
      "create table asked (id text primary key, n int); insert into asked values ('a', 1), ('b', 2)",
    ])
    const sum = async () => (await sql(['select sum(n)::int n from asked', '--json'])).stdout
    const terminal = openTerminal(argsOf([]))
    await terminal.type('', /logloom=> /)
    const pasted = "update Asked set n = 0;\rupdate asked set n = 9 where id = 'a';\r"
    await terminal.type(pasted, /updates every row of table asked: 2 rows[^]*can be undone[^]*y\/N/)
    await terminal.type('n\r', /not confirmed[^]*logloom=> /)
    await terminal.type('truncate asked;\r', /deletes every row[^]*y\/N/)
    await terminal.type('\x03', /not confirmed[^]*logloom=> /)
    expect(await sum()).toBe('{"n":3}\n')
    await terminal.type(pasted, /y\/N/)
    await terminal.type('y\r', /UPDATE 2[^]*UPDATE 1[^]*logloom=> /)
    expect(await sum()).toBe('{"n":9}\n')
    await terminal.type('drop table asked;\r', /deletes table asked: 2 rows[^]*y\/N/)
    await terminal.type('yes\r', /DROP TABLE[^]*logloom=> /)
  },
)
