// examples/outbox on a real PostgreSQL, watched by a real Prometheus with our alert rules.
//
// Areas: client/consumer, client/producer, grafana
// CI: gate

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Client } from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../client/index.ts'
import { eventually, hasPrometheus, Prometheus } from '../grafana/prometheus.ts'
import { rootDirectory } from '../repo/sources.ts'
import { startPostgres } from '../support/backends/postgres.ts'
import { runCli, startBrokerProcess } from '../support/broker-process.ts'
import { withDirectory } from '../support/temp-directory.ts'
import { until } from '../support/until.ts'

const example = join(rootDirectory, 'examples/outbox')
const outageMs = 60_000

/** One of the example's programs, which can be killed and started again. */
class Program {
  stderr = ''
  private child: ChildProcess | undefined
  private readonly spawn: () => ChildProcess

  constructor(name: string, env: NodeJS.ProcessEnv) {
    this.spawn = () =>
      spawn(process.execPath, [join(example, name)], { env, stdio: ['ignore', 'inherit', 'pipe'] })
    onTestFinished(() => void this.child?.kill('SIGKILL'))
    this.start()
  }

  start(): void {
    this.child = this.spawn()
    this.child.stderr?.on('data', (chunk: Buffer) => {
      this.stderr += chunk.toString()
    })
  }

  async kill(): Promise<void> {
    const child = this.child as ChildProcess
    expect(child.exitCode, this.stderr).toBeNull()
    child.kill('SIGKILL')
    await once(child, 'close')
  }
}

it.skipIf(!hasPrometheus)(
  'keeps exact balances through an outage, a poison record, crashes and a replay',
  () =>
    withDirectory(async directory => {
      const postgres = await startPostgres()
      onTestFinished(() => postgres.close())
      const broker = await startBrokerProcess({ data: join(directory, 'data') })
      onTestFinished(() => broker.stop('SIGKILL'))
      const { url } = broker
      const prometheus = await Prometheus.start(join(directory, 'prometheus'), () => ({
        logloom: [new URL(url).host],
      }))
      onTestFinished(() => prometheus.close())
      const database = { host: '127.0.0.1', port: postgres.port, user: 'ann', database: 'postgres' }
      const env = {
        LOGLOOM_URL: url,
        PGHOST: database.host,
        PGPORT: `${database.port}`,
        PGUSER: database.user,
        PGDATABASE: database.database,
      }
      const sql = async (text: string): Promise<Record<string, unknown>[]> => {
        const connection = new Client(database)
        await connection.connect()
        try {
          return (await connection.query(text)).rows
        } finally {
          await connection.end()
        }
      }
      const count = async (from: string): Promise<number> =>
        Number((await sql(`SELECT count(*) FROM ${from}`))[0]?.['count'])
      const pay = (...args: readonly string[]) =>
        promisify(execFile)(process.execPath, [join(example, 'pay.js'), ...args], { env })
      /** Makes the writers of a table wait. @returns a function that ends their connections, and then the lock */
      const block = async (table: string): Promise<() => Promise<void>> => {
        const connection = new Client(database).on('error', () => {})
        await connection.connect()
        await connection.query(`BEGIN; LOCK ${table} IN SHARE MODE`)
        return async () => {
          await sql(`SELECT pg_terminate_backend(pid, 30000) FROM ${blocked}`)
          await connection.end()
        }
      }
      const blocked = "pg_stat_activity WHERE wait_event_type = 'Lock'"
      const firing = async (): Promise<readonly string[]> =>
        (await prometheus.query('ALERTS{alertstate="firing", group!=""}')).map(
          ({ metric }) => `${metric['alertname']} ${metric['group']}`,
        )

      await sql(readFileSync(join(example, 'schema.sql'), 'utf8'))
      const client = await connect(url)
      onTestFinished(() => client.close())
      await client.admin().createTopic('payments', { partitions: 4 })
      const audited: string[] = []
      const audit = client.consumer<{ id: string }>({
        groupId: 'audit',
        pattern: 'pay.*s',
        as: 'json',
        autoOffsetReset: 'earliest',
      })
      void audit.run(({ value }) => audited.push(String(value?.id)))

      // The relay is killed after it has sent a batch, and before it has deleted the rows.
      await pay('books', '250', '800')
      const unblockRelay = await block('outbox')
      const [relay, ledger] = [new Program('relay.js', env), new Program('ledger.js', env)]
      await until(async () => (await count(blocked)) === 1)
      await relay.kill()
      await unblockRelay()
      expect(await count('outbox')).toBe(800)
      relay.start()

      // The ledger is killed with payments that it has applied, but not committed.
      await until(async () => (await count('applied')) === 800)
      await pay('games', '7', '600')
      await until(async () => (await count('applied')) > 800)
      await ledger.kill()
      ledger.start()

      // The database stops while the ledger has records in flight.
      await until(async () => (await count('applied')) === 1400)
      await block('accounts')
      await Promise.all([pay('music', '13', '400'), pay('books', '1', '200')])
      await until(async () => (await count(blocked)) > 0)
      await postgres.restart(() => sleep(outageMs))
      expect(ledger.stderr).toMatch(
        /group ledger: payments\[\d\] \d+ failed on attempt 1 of 4 and will be retried/,
      )
      expect(ledger.stderr).toMatch(
        /payments\[\d\] \d+ has waited .* because its partition is paused/,
      )
      await until(async () => (await count('applied')) === 2000)
      expect(await firing()).toEqual([])

      await pay('films', '900')
      await pay('games', '1', '10')
      await eventually(firing).toEqual(['LogloomGroupDeadLetters ledger'])
      expect(ledger.stderr).toMatch(
        /failed on attempt 4 of 4 and was moved to payments\.dlq: .*foreign key/,
      )

      await sql("INSERT INTO accounts VALUES ('films')")
      const replay = await runCli([
        '--url',
        url,
        'dead-letter',
        'replay',
        'payments.dlq',
        '--all',
        '--format',
        'json',
      ])
      expect([replay.code, JSON.parse(replay.stdout)]).toMatchObject([0, { replayed: 1 }])
      await until(async () => (await count('applied')) === 2011)
      expect(await sql('SELECT name, cents::int FROM accounts ORDER BY name')).toEqual([
        { name: 'books', cents: 200_200 },
        { name: 'films', cents: 900 },
        { name: 'games', cents: 4210 },
        { name: 'music', cents: 5200 },
      ])
      await until(async () => (await client.admin().listGroups()).every(({ lag }) => lag === 0))
      const ids = (await sql('SELECT id FROM payments')).map(row => String(row['id']))
      expect(audited.sort()).toEqual(ids.sort())
    }),
  300_000,
)
