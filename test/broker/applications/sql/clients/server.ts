// A broker with SQL, TLS and authentication, for PostgreSQL clients.

import { type ChildProcess, execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type ClientConfig, Client as PgClient } from 'pg'
import type { StartBrokerOptions } from '../../../../../broker/index.ts'
import { type Client, connect } from '../../../../../client/index.ts'
import { TestCa, writeCertificate } from '../../../../support/broker/core/security/certificates.ts'
import { SecureBroker } from '../../../../support/broker/core/security/secure-broker.ts'
import { sumOf } from '../../../../support/metrics-page.ts'

export interface Output {
  readonly stdout: string
  readonly stderr: string
  readonly isSuccess: boolean
}

export interface PostgresServer {
  readonly admin: Client
  /** For node-postgres. */
  readonly config: ClientConfig
  /** A node-postgres client that is closed with the server. */
  connect(config?: ClientConfig): Promise<PgClient>
  /** Runs a program with libpq's environment variables. */
  run(
    program: string,
    args: readonly string[],
    env?: NodeJS.ProcessEnv,
  ): Promise<Output> & { readonly child: ChildProcess }
  /** The jobs that engines have run. */
  executions(): Promise<number>
  close(): Promise<void>
}

/** It has the topic `Shop.orders` with 250 records. */
export async function startServer(options: StartBrokerOptions = {}): Promise<PostgresServer> {
  const ca = new TestCa()
  const broker = new SecureBroker()
  const issued = ca.issue({ names: ['127.0.0.1'] })
  const { certFile, keyFile } = writeCertificate(broker.root, 'broker', issued)
  const caFile = join(broker.root, 'ca.pem')
  writeFileSync(caFile, ca.cert)
  const tls = { tlsCertFile: certFile, tlsKeyFile: keyFile }
  const timeouts = { sqlTimeoutMs: 600_000, helloTimeoutMs: 60_000 }
  await broker.start({ sql: true, ...timeouts, ...tls, ...options })
  const { port } = new URL(broker.url)
  const token = broker.adminToken
  const admin = await connect(`wss://127.0.0.1:${port}`, { token, tls: { ca: ca.cert } })
  await admin.admin().createTopic('Shop.orders', { partitions: 2 })
  const producer = admin.producer()
  await Promise.all(
    Array.from({ length: 250 }, (_, id) =>
      producer.send('Shop.orders', { key: `k${id}`, value: JSON.stringify({ id, item: 'tea' }) }),
    ),
  )
  const config = {
    host: '127.0.0.1',
    port: Number(port),
    user: 'admin',
    password: token,
    database: 'logloom',
    ssl: { ca: ca.cert },
  }
  const libpq = {
    PATH: process.env.PATH,
    HOME: broker.root,
    LC_ALL: 'C.UTF-8',
    PGHOST: config.host,
    PGPORT: port,
    PGUSER: config.user,
    PGPASSWORD: token,
    PGDATABASE: config.database,
    PGSSLMODE: 'verify-full',
    PGSSLROOTCERT: caFile,
  }
  const clients: PgClient[] = []
  return {
    admin,
    config,
    connect: async overrides => {
      const client = new PgClient({ ...config, ...overrides })
      await client.connect()
      clients.push(client)
      return client
    },
    run: (program, args, env) => {
      let finish: (output: Output) => void
      const output = new Promise<Output>(resolve => {
        finish = resolve
      })
      const child = execFile(
        program,
        args,
        { env: { ...libpq, ...env } },
        (error, stdout, stderr) =>
          finish({ stdout, stderr: stderr || (error?.message ?? ''), isSuccess: error === null }),
      )
      return Object.assign(output, { child })
    },
    executions: async () => {
      const options = { ca: ca.cert, agent: false, headers: { authorization: `Bearer ${token}` } }
      const [response] = await once(get(`https://127.0.0.1:${port}/metrics`, options), 'response')
      return sumOf(await text(response), 'logloom_sql_executions_total')
    },
    close: async () => {
      await Promise.all([admin.close(), ...clients.map(client => client.end())])
      await broker.close()
    },
  }
}
