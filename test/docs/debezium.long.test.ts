// Runs the manual's CDC recipe as it is printed: a real PostgreSQL, Debezium in Kafka Connect, and a table. Seeded
// changes continue while Connect and the broker are killed, and the table must then equal its source.
//
// Areas: docs/develop, broker/kafka, broker/applications/tables

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client as PgClient } from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../client/index.ts'
import { freePort } from '../harness/free-port.ts'
import { quickStartOptions } from '../harness/kafka.ts'
import { rootDirectory } from '../repo/sources.ts'
import { Rng } from '../simulation/world.ts'
import { startPostgres } from '../support/backends/postgres.ts'
import { runCli, startBrokerProcess } from '../support/broker-process.ts'
import { readPages } from '../support/docs/pages.ts'
import { testSeed } from '../support/seed.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { toolsDirectory } from '../support/tools-directory.ts'
import { until } from '../support/until.ts'

const isSkipped = toolsDirectory === '' && process.env['CI'] !== 'true'
const page = readPages().find(({ name }) => name === 'docs/develop/pipelines.md')
const textsOf = (language: string): readonly string[] =>
  page?.blocks.filter(block => block.language === language).map(({ text }) => text) ?? []

/** What `connect-standalone.sh` does. */
function startConnect(cwd: string, args: readonly string[]) {
  const logging = `-Dlog4j2.configurationFile=file:${rootDirectory}/test/harness/log4j2.properties`
  const main = [
    '-cp',
    `${toolsDirectory}/kafka/lib/*`,
    'org.apache.kafka.connect.cli.ConnectStandalone',
  ]
  const child = spawn('java', ['-Xmx384M', ...quickStartOptions, logging, ...main, ...args], {
    cwd,
  })
  const exited = once(child, 'exit')
  let log = ''
  child.stderr.on('data', (chunk: Buffer) => (log = (log + String(chunk)).slice(-4000)))
  const kill = (): Promise<unknown> => (child.kill('SIGKILL'), exited)
  onTestFinished(async () => void (await kill()))
  return { kill, log: () => log }
}

/** A database that is prepared as the page says. */
async function startDatabase(): Promise<{ readonly db: PgClient; readonly port: number }> {
  const postgres = await startPostgres()
  const { port } = postgres
  const open = async (): Promise<PgClient> => {
    const client = new PgClient({ host: '127.0.0.1', port, user: 'ann', database: 'postgres' })
    await client.connect()
    return client
  }
  onTestFinished(() => postgres.close())
  const admin = await open()
  for (const statement of textsOf('sql').join('').trim().split('\n')) await admin.query(statement)
  await admin.query("ALTER TABLE customers ALTER name SET DEFAULT 'unknown'")
  await admin.end()
  await postgres.restart()
  const db = await open()
  onTestFinished(() => db.end())
  return { db, port }
}

/** Upserts, updates, deletions and changes of the key, with NULLs and with names that are large enough for TOAST. */
async function changeRows(db: PgClient, rng: Rng, count: number): Promise<void> {
  const large = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 400) n)"
  for (let i = 0; i < count; i++) {
    const [id, other, credit] = [rng.int(40), rng.int(40), rng.int(10_000) / 100]
    const name = rng.pick(['NULL', `'Åsa ${i}'`, large])
    await db.query(
      rng.pick([
        `INSERT INTO customers VALUES (${id}, ${name}, ${credit}) ON CONFLICT (id) DO UPDATE SET name = excluded.name`,
        `INSERT INTO customers VALUES (${id}, ${name}, ${credit}) ON CONFLICT DO NOTHING`,
        `UPDATE customers SET credit = ${credit} WHERE id = ${id}`,
        `DELETE FROM customers WHERE id = ${id}`,
        `UPDATE customers SET id = ${other} WHERE id = ${id} AND ${other} NOT IN (SELECT id FROM customers)`,
      ]),
    )
  }
}

it.skipIf(isSkipped)(
  'a table follows PostgreSQL through kills of Connect and the broker',
  async () => {
    const folder = temporaryDirectory()
    const rng = new Rng(testSeed)
    const { db, port: databasePort } = await startDatabase()
    const options = { data: join(folder, 'data'), port: await freePort() }
    let broker = await startBrokerProcess(options)
    onTestFinished(async () => void (await broker.kill('SIGKILL')))
    const ports = { 5640: options.port, 5432: databasePort, 8083: 0 }
    for (const text of textsOf('properties')) {
      const local = text
        .replaceAll(/\b(5640|5432|8083)\b/g, port =>
          String(ports[Number(port) as keyof typeof ports]),
        )
        .replaceAll('localhost', '127.0.0.1')
      writeFileSync(join(folder, /^# (\S+)/.exec(text)?.[1] as string), local)
    }
    mkdirSync(join(folder, 'plugins'))
    symlinkSync(join(toolsDirectory, 'docs/debezium'), join(folder, 'plugins/debezium'))
    const [create = [], files = []] = textsOf('sh')
      .join('')
      .split('\n')
      .map(line => line.split(' ').slice(1))
    expect(await runCli([...create, '--url', broker.url])).toMatchObject({ code: 0 })
    const client = await connect(broker.url)
    onTestFinished(() => client.close({ timeoutMs: 0 }))
    const table = client.table(create.at(-1) as string, { as: 'json' })

    await changeRows(db, rng, 50)
    let worker = startConnect(folder, files)
    const expectEqual = async (): Promise<void> => {
      // Changes arrive in order, so the table is final once it has this row.
      const {
        rows: [last],
      } = await db.query('INSERT INTO customers SELECT max(id) + 100 FROM customers RETURNING id')
      await expect
        .poll(async () => (await table.get(String(last.id))) ?? worker.log(), { timeout: 240_000 })
        .toMatchObject({ key: String(last.id) })
      const { rows } = await db.query('SELECT * FROM customers')
      const copied = await Array.fromAsync(table.list(), ({ key, value }) => [key, value] as const)
      expect(new Map(copied)).toEqual(new Map(rows.map(row => [String(row.id), row])))
    }
    await expectEqual()
    await changeRows(db, rng, 200)
    await expectEqual()

    // Until Connect has stored the offset of a streamed change, a restart repeats the first copy and misses deletions.
    const offsets = join(folder, 'connect.offsets')
    const isStreaming = (): boolean =>
      existsSync(offsets) && readFileSync(offsets, 'latin1').includes('lsn_proc')
    await until(isStreaming)
    await changeRows(db, rng, 100 + rng.int(200))
    await worker.kill()
    await changeRows(db, rng, 100)
    worker = startConnect(folder, files)
    await expectEqual()

    await changeRows(db, rng, 100 + rng.int(200))
    await broker.kill('SIGKILL')
    await changeRows(db, rng, 100)
    broker = await startBrokerProcess(options)
    await expectEqual()
  },
)
