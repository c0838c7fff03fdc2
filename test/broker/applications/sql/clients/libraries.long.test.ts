// Client libraries with their default settings. Each program prints a line for each of its checks.

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { sqlToolsDirectory } from '../installed.ts'
import { type PostgresServer, startServer } from './server.ts'

const tools = sqlToolsDirectory()
const passed = (...checks: string[]) => ({
  stdout: checks.map(name => `ok ${name}\n`).join(''),
  stderr: '',
  isSuccess: true,
})

describe.skipIf(tools === undefined)('PostgreSQL libraries', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await startServer()
  })
  afterAll(() => server.close())

  it('asyncpg, psycopg2, SQLAlchemy and pandas pass their checks', async () => {
    const args = ['-B', join(import.meta.dirname, 'python_checks.py')]
    expect(await server.run(`${tools}/venv/bin/python`, args)).toEqual(
      passed('asyncpg pool', 'psycopg2 values', 'sqlalchemy reflection', 'pandas frames'),
    )
  })

  it('pgx passes its checks in each query exec mode', async () => {
    expect(await server.run(`${tools}/pgx`, [])).toEqual(
      passed('cache_statement', 'cache_describe', 'describe_exec', 'exec', 'simple_protocol'),
    )
  })

  it('Kysely passes its checks', async () => {
    const args = [join(import.meta.dirname, 'kysely-checks.mjs'), `${tools}/kysely`]
    expect(await server.run(process.execPath, args)).toEqual(passed('queries', 'introspection'))
  })
})
