// psycopg and JDBC. Each program runs its checks in one process, and prints a line for each.

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { sqlToolsDirectory } from '../installed.ts'
import { endless } from '../server.ts'
import { type PostgresServer, startServer } from './server.ts'

const tools = sqlToolsDirectory()
const checks = [
  'wrong token',
  'session',
  'types',
  'prepared statements',
  'batch',
  'conflict',
  'failed transaction',
  'fetch size',
  'cancel',
  'browse',
]
const passed = { stdout: checks.map(name => `ok ${name}\n`).join(''), stderr: '', isSuccess: true }

describe.skipIf(tools === undefined)('PostgreSQL drivers', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await startServer()
  })
  afterAll(() => server.close())

  it('psycopg passes its checks', async () => {
    const args = ['-B', join(import.meta.dirname, 'psycopg_checks.py'), endless]
    expect(await server.run(`${tools}/venv/bin/python`, args)).toEqual(passed)
  })

  it('JDBC passes its checks, in a time zone other than UTC', async () => {
    const jvm = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Duser.timezone=Asia/Kolkata']
    const source = join(import.meta.dirname, 'JdbcChecks.java')
    const args = [...jvm, '-cp', `${tools}/postgresql.jar`, source, endless]
    expect(await server.run('java', args)).toEqual(passed)
  })
})
