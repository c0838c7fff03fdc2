// Each guard of the broker's engine, tried through the broker on files and a server that the test owns.

import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { getPriority } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { untilMetric } from '../../gateway/scrape.ts'
import { endless, enginesOf, pagesOf, processes, query, rawClient } from './server.ts'

const sqlMemoryBytes = 129 << 20
const directory = suiteDirectory()
let connections = 0
const server = createServer(socket => {
  connections++
  socket.destroy()
})
let broker: RunningBroker

beforeAll(async () => {
  writeFileSync(join(directory, 'a.csv'), 'secret\nhunter2\n')
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const settings = { sql: true, sqlMemoryBytes, sqlTimeoutMs: 600_000 }
  broker = await startBroker({ loglet: 'memory', port: 0, ...settings })
})

afterAll(async () => {
  await broker.close()
  server.close()
})

const expectServing = async (): Promise<void> =>
  expect((await query(broker, 'select 1 as n')).rows).toEqual([{ n: 1 }])

describe("DuckDB's settings", () => {
  const expectLocked = async (): Promise<void> => {
    const expected = {
      enable_external_access: false,
      autoinstall_known_extensions: false,
      autoload_known_extensions: false,
      lock_configuration: true,
      threads: 1,
    }
    const list = Object.keys(expected).map(name => `current_setting('${name}') as ${name}`)
    expect((await query(broker, `select ${list.join()}`)).rows).toEqual([expected])
  }
  // Otherwise a statement below would download an extension.
  beforeAll(expectLocked)
  afterAll(expectLocked)

  const denied = /disabled|not supported|not in the catalog|extension|does not exist|locked/i
  it.each([
    "from read_csv('DIR/a.csv')",
    "from read_text('DIR/a.csv')",
    "from 'DIR/a.csv'",
    "from glob('DIR/*')",
    "from query('from read_blob(''DIR/a.csv'')')",
    "copy (select 1) to 'DIR/b.csv'",
    "explain analyze copy (select 1) to 'DIR/b.csv'",
    "export database 'DIR/export'",
    "attach 'DIR/b.db'",
    "attach ':memory:' as other",
    "from read_csv('URL/a.csv')",
    "attach 'URL/b.db'",
    "install httpfs from 'URL'",
    "load 'DIR/a.csv'",
    'select st_point(1, 2)',
    'set enable_external_access = true',
    'set lock_configuration = false',
    "set memory_limit = '64GB'",
    'pragma threads = 8',
    "pragma profiling_output = 'DIR/profile.json'",
    "select getenv('PATH')",
  ])('reject %s', async text => {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const { error } = await query(broker, text.replace('DIR', directory).replace('URL', url))
    expect(error).toMatchObject({ code: 'SQL_ERROR', message: expect.stringMatching(denied) })
    expect(readdirSync(directory)).toEqual(['a.csv'])
    expect(connections).toBe(0)
  })
})

describe('the process', () => {
  it.runIf(process.platform === 'linux')('has no environment, and its limits', async () => {
    await expectServing()
    const [pid] = enginesOf(sqlMemoryBytes)
    expect(readFileSync(`/proc/${pid}/environ`, 'utf8')).toBe('')
    expect(readlinkSync(`/proc/${pid}/cwd`)).toBe('/')
    const limits = readFileSync(`/proc/${pid}/limits`, 'utf8')
    expect(limits).toMatch(/Max core file size +0 +0 /)
    expect(limits).toMatch(new RegExp(`Max data size +${sqlMemoryBytes + (1024 << 20)} `))
    expect(processes().find(each => each.pid === pid)?.nice).toBe(Math.min(19, getPriority() + 5))
  })

  const longList = 'select len(range(i)) from (values (150000000), (150000001)) t(i)'
  const outOfMemory = { sqlState: '53200', message: expect.stringContaining('sqlMemoryBytes') }

  it.each([
    ['a large aggregate', 'select count(distinct i) from range(1e9::bigint) t(i)'],
    ['one huge list', longList],
  ])('runs out of memory for %s, and is replaced', async (_, text) => {
    expect((await query(broker, text)).error).toMatchObject(outOfMemory)
    await expectServing()
  })

  it('is killed for its size where there is no data size limit', async () => {
    const other = await startBroker({
      loglet: 'memory',
      port: 0,
      sql: true,
      sqlMemoryBytes,
      sqlTimeoutMs: 600_000,
    })
    const { platform } = process
    Object.defineProperty(process, 'platform', { value: 'darwin' })
    onTestFinished(async () => {
      Object.defineProperty(process, 'platform', { value: platform })
      await other.close()
    })
    // The list stays allocated while the sum runs.
    const text = `select sum(range(100000000)[i % 1000 + 1]) from range(1e15::bigint) t(i)`
    expect((await query(other, text)).error).toMatchObject(outOfMemory)
  })

  it('cannot send an oversized row', async () => {
    const { error } = await query(broker, "select repeat('x', 34000000)")
    expect(error?.message).toContain('sqlFrameBytesMax')
    await expectServing()
  })

  it('delays no other client while it hangs, and fails only its own query when it is killed', async () => {
    const [raw, client] = [await rawClient(broker), await connect(broker.url)]
    onTestFinished(async () => {
      await raw.close()
      await client.close()
    })
    await expectServing()
    const [pid] = await until(
      () => enginesOf(sqlMemoryBytes).length === 1 && enginesOf(sqlMemoryBytes),
    )
    const first = await raw.call('sql', { text: endless })
    await untilMetric(broker, 'logloom_sql_engines{state="busy"}', busy => busy === 1)
    await client.producer().send('events', { value: '{"n":7}' })
    expect((await query(broker, 'select n from events')).rows).toEqual([{ n: 7 }])
    process.kill(pid as number, 'SIGKILL')
    await expect(pagesOf(raw, first)).rejects.toMatchObject({ sqlState: 'XX000' })
    await expectServing()
  })
})
