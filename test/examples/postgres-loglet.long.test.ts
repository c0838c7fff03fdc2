// examples/postgres-loglet on a real PostgreSQL. The example imports `logloom/loglets` from dist/, so for the
// conformance suite its errors come from another copy of the package.
//
// Areas: loglets/conformance, loglets/contract.ts

import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { verifyOffline } from '../../broker/cli/admin/verify-offline.ts'
import { LogletModules } from '../../broker/core/backends/loglet-modules.ts'
import { silentLogger } from '../../broker/core/host/logger.ts'
import { connect } from '../../client/index.ts'
import { runLogletConformance } from '../../loglets/conformance/index.ts'
import type { Loglet, LogletProvider } from '../../loglets/index.ts'
import { freePort } from '../harness/free-port.ts'
import { rootDirectory } from '../repo/sources.ts'
import { type Postgres, startPostgres } from '../support/backends/postgres.ts'
import { read } from '../support/broker/start/bucket.ts'
import { type BrokerProcess, runCli, startBrokerProcess } from '../support/broker-process.ts'
import { ProxyConnection, TcpProxy } from '../support/tcp-proxy.ts'
import { withDirectory } from '../support/temp-directory.ts'
import { until } from '../support/until.ts'

const example = join(rootDirectory, 'examples/postgres-loglet/index.js')
/** The single-file bundle of the other tests cannot import a module. */
const cli = join(rootDirectory, 'broker/cli/logloom.cjs')
const password = 'not-for-the-logs'

let postgres: Postgres
beforeAll(async () => {
  vi.stubEnv('PGUSER', 'ann')
  vi.stubEnv('PGPASSWORD', password)
  postgres = await startPostgres()
})
afterAll(() => postgres.close())

runLogletConformance(
  'postgres',
  async () => {
    const modules = new LogletModules(silentLogger)
    const newProvider = async (): Promise<LogletProvider> => {
      await modules.load([example])
      return modules.providers.at(-1) as LogletProvider
    }
    const params = { kind: 'postgres', options: {}, address: `127.0.0.1:${postgres.port}/postgres` }
    const id = randomUUID()
    const open = async (): Promise<Loglet> => (await newProvider()).open(id, params)
    return {
      durable: true,
      create: async () => (await newProvider()).create(id, params),
      reopen: open,
      openAnother: open,
      openAbsent: async () => (await newProvider()).open('absent', params),
      cleanup: () => modules.close(),
    }
  },
  { describe, it },
)

it('keeps each record once through crashes and lost responses, and can be removed again', () =>
  withDirectory(async data => {
    await sql('postgres', 'CREATE DATABASE log')
    const proxy = await startProxy()
    const spec = `postgres://127.0.0.1:${proxy.port}/log`
    const port = await freePort()
    const runs: BrokerProcess[] = []
    const start = async (...args: string[]): Promise<BrokerProcess> => {
      const started = await startBrokerProcess({
        data,
        port,
        args,
        ...(args.length > 0 && { cli }),
      })
      onTestFinished(() => started.stop('SIGKILL'))
      runs.push(started)
      return started
    }
    let broker = await start('--loglet-modules', example)
    const log = async (...args: string[]): Promise<void> =>
      expect(await runCli(['log', ...args, '--url', broker.url])).toMatchObject({ code: 0 })
    const client = await connect(broker.url)
    onTestFinished(() => client.close())
    const producer = client.producer()
    const acked: string[] = []
    const stopping = new AbortController()
    const writing = (async () => {
      while (!stopping.signal.aborted) {
        const values = Array.from({ length: 10 }, (_, i) => `record ${acked.length + i}`)
        await Promise.all(values.map(value => producer.send('orders', { value })))
        acked.push(...values)
      }
    })()
    const progress = (goal = acked.length + 200): Promise<unknown> =>
      Promise.race([writing, until(() => acked.length >= goal)])

    await progress()
    await expect(
      client.admin().switchLog(spec.replace('//', `//ann:${password}@`)),
    ).rejects.toMatchObject({ code: 'INVALID_SPEC' })
    await log('switch', spec)
    await progress()
    proxy.responsesToDrop = 3
    await until(() => proxy.responsesToDrop === 0)
    await progress()
    await broker.kill('SIGKILL')
    // The last loglet is sealed, as after a crash during a switch. An offline check must not complete that switch.
    const invertSeals = 'UPDATE logloom_loglets SET sealed = NOT sealed RETURNING id'
    const loglets = await sql('log', invertSeals)
    const verified = await verifyOffline(data, undefined, undefined, example)
    expect(verified).toMatchObject({ damaged: [] })
    expect(verified.entries).toBeGreaterThanOrEqual(acked.length / 10)
    expect(new Set(await sql('log', invertSeals))).toEqual(new Set(loglets))
    await expect(start()).rejects.toThrow(
      /INVALID_SPEC.*postgres.* for segment 1 .*--loglet-modules/s,
    )
    broker = await start('--loglet-modules', example)
    await client.admin().switchLog(`striped:2:${spec}`)
    await progress()
    await postgres.restart()
    await progress()
    await sql('log', 'ALTER TABLE logloom_entries RENAME TO renamed')
    await until(() => /logloom_entries.* does not exist/.test(broker.stderr()))
    await sql('log', 'ALTER TABLE renamed RENAME TO logloom_entries')
    await progress()
    stopping.abort()
    await writing
    await client.close()

    expect(await read(broker)).toEqual(acked)
    await log('switch', 'file')
    // Only sealed segments are left in PostgreSQL, and nothing reads them.
    const isReported = async (): Promise<boolean> =>
      (await runCli(['health', '--url', broker.url])).stdout.includes('restart postgres at')
    proxy.isDown = true
    await until(isReported)
    proxy.isDown = false
    await until(async () => !(await isReported()))
    await log('move', 'all', 'file')
    expect(await broker.kill('SIGTERM')).toBe(0)
    expect(await sql('log', 'SELECT id FROM logloom_loglets')).toEqual([])
    broker = await start()
    expect(await read(broker)).toEqual(acked)
    await broker.stop()
    expect(runs.map(run => run.stderr()).join()).not.toContain(password)
  }))

async function sql(database: string, text: string): Promise<unknown[]> {
  const client = new Client({ host: '127.0.0.1', port: postgres.port, database })
  await client.connect()
  try {
    return (await client.query(text)).rows
  } finally {
    await client.end()
  }
}

/** Can close a connection instead of forwarding the response to an append, which has then committed. */
async function startProxy(): Promise<{ port: number; responsesToDrop: number; isDown: boolean }> {
  const onConnection = (connection: ProxyConnection): void => {
    connection.responses.filter = chunk => {
      if (!faults.isDown) {
        if (faults.responsesToDrop === 0 || !/position.*INSERT 0 1/s.test(chunk.toString()))
          return true
        faults.responsesToDrop--
      }
      connection.close()
      return false
    }
  }
  const proxy = await TcpProxy.start(postgres.port, { noDelay: true, onConnection })
  onTestFinished(() => proxy.close())
  const faults = { port: proxy.port, responsesToDrop: 0, isDown: false }
  return faults
}
