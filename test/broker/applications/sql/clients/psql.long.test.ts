// psql, whichever version is in PATH.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../../../support/until.ts'
import { sqlToolsDirectory } from '../installed.ts'
import { endless } from '../server.ts'
import { type PostgresServer, startServer } from './server.ts'

describe.skipIf(sqlToolsDirectory() === undefined)('psql', () => {
  let server: PostgresServer
  const start = (commands: readonly string[], env: NodeJS.ProcessEnv = {}) =>
    server.run('psql', ['-XAw', '-Pfooter=off', ...commands.flatMap(each => ['-c', each])], env)
  async function psql(...commands: string[]): Promise<string[]> {
    const { stdout, stderr } = await start(commands)
    expect(stderr).toBe('')
    return stdout.trimEnd().split('\n')
  }

  beforeAll(async () => {
    server = await startServer()
    await server.admin.admin().createTable('locks')
    await psql(
      'create table stock (sku text primary key, n int not null default 1, price numeric(10,2), sold timestamptz)',
    )
  })
  afterAll(() => server.close())

  it('rejects a wrong token', async () => {
    const output = await start(['select 1'], { PGPASSWORD: 'wrong' })
    expect(output).toMatchObject({ isSuccess: false, stderr: expect.stringContaining('FATAL') })
  })

  it('writes and reads', async () => {
    const insert = "insert into stock values ('a', 2, 1.5, '2026-01-02 03:04:05+01')"
    expect(await psql(`begin; ${insert}; commit`, 'select *, n > 1 as many from stock')).toEqual([
      'BEGIN',
      'INSERT 0 1',
      'COMMIT',
      'sku|n|price|sold|many',
      'a|2|1.50|2026-01-02 02:04:05+00|t',
    ])
  })

  it('reports a conflict', async () => {
    const { stderr } = await start([
      '\\set VERBOSITY sqlstate',
      "begin; insert into stock (sku) values ('b')",
      `\\! psql -Xqc "insert into stock (sku) values ('b')"`,
      'commit',
    ])
    expect(stderr).toBe('ERROR:  40001\n')
  })

  it('lists relations, databases and schemas', async () => {
    const rows = async (command: string): Promise<string[]> => (await psql(command)).slice(2)
    const all = ['Shop.orders', 'locks', 'stock'].map(name => `public|${name}|table|logloom`)
    expect(await rows('\\dt')).toEqual(all)
    expect(await rows('\\d')).toEqual(all)
    expect(await rows('\\dt public.*ock?')).toEqual([all[1]])
    expect(await rows('\\dt+ "Shop."*')).toEqual([`${all[0]}|permanent|||topic, partitions: 2`])
    expect(await rows('\\di s*')).toEqual(['public|stock_pkey|index|logloom|stock'])
    expect(await rows('\\dn+')).toEqual(['public|logloom||'])
    expect(await rows('\\l+')).toEqual([expect.stringMatching(/^logloom\|logloom\|UTF8\|/)])
    expect((await start(['\\d missing'])).stderr).toContain('Did not find any relation')
  })

  it('describes a table', async () => {
    const { stdout, stderr } = await server.run('psql', ['-X', '-c', '\\d stock'])
    expect(stderr).toBe('')
    expect(
      stdout
        .replace(/ +/g, ' ')
        .replace(/^ | $|-+\+.*\n/gm, '')
        .trim()
        .split('\n'),
    ).toEqual([
      'Table "public.stock"',
      'Column | Type | Collation | Nullable | Default',
      'sku | text | | not null |',
      'n | integer | | not null | 1',
      'price | numeric(10,2) | | |',
      'sold | timestamp with time zone | | |',
      'Indexes:',
      '"stock_pkey" PRIMARY KEY, btree (sku)',
    ])
  })

  it('describes relations without a definition', async () => {
    expect((await psql('\\d "Shop.orders"')).slice(2, 5)).toEqual([
      'id|bigint|||',
      'item|text|||',
      '_partition|integer|||',
    ])
    expect((await psql('\\d+ locks'))[2]).toMatch(/^_key\|text\|\|not null\|/)
  })

  it('names what is supported when another command fails', async () => {
    const { stderr } = await start(['\\df', '\\du'])
    expect(stderr).toMatch(/catalog pg_proc is not supported\nHINT: .*\\dt.*catalog pg_\w+ is not/s)
  })

  it('cancels a statement on Ctrl-C', async () => {
    const output = start(['\\set VERBOSITY sqlstate', '\\warn started', endless])
    let stderr = ''
    output.child.stderr?.on('data', (text: string) => {
      stderr += text
    })
    await until(() => stderr.includes('started'))
    // A signal before the statement has arrived cancels nothing.
    const timer = setInterval(() => output.child.kill('SIGINT'), 200)
    await output.finally(() => clearInterval(timer))
    expect(stderr).toContain('ERROR:  57014')
  })
})
