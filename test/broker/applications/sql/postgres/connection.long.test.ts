// PostgreSQL connections: negotiation, TLS, authentication, cancellation, limits and shutdown.

import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  idleTransactionMsMax,
  PostgresConnection,
} from '../../../../../broker/applications/sql/postgres/connection.ts'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../../broker/index.ts'
import { TestCa, writeCertificate } from '../../../../support/broker/core/security/certificates.ts'
import { SecureBroker } from '../../../../support/broker/core/security/secure-broker.ts'
import { suiteDirectory } from '../../../../support/test-directory.ts'
import { until } from '../../../../support/until.ts'
import { untilMetric } from '../../../gateway/scrape.ts'
import { endless, endlessRows } from '../server.ts'
import {
  cancelRequest,
  flush,
  frame,
  gssRequest,
  i32,
  password,
  query,
  RawPostgres,
  run,
  sslRequest,
  startup,
  sync,
} from './raw-client.ts'

const settings = {
  loglet: 'memory',
  port: 0,
  sql: true,
  sqlTimeoutMs: 600_000,
  helloTimeoutMs: 60_000,
}
/** Starts an implicit transaction without an engine process. */
const pipelined = run('set transaction read only')
const untilBusy = (broker: RunningBroker, count: number): Promise<void> =>
  untilMetric(broker, 'logloom_sql_engines{state="busy"}', busy => busy === count)

async function start(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const broker = await startBroker({ ...settings, ...options })
  onTestFinished(() => broker.close())
  return broker
}

/** The text of the error with which the broker ends a connection. */
async function fatalOf(client: RawPostgres, ...messages: Buffer[]): Promise<string> {
  client.send(...messages)
  const text = String((await client.replies('')).at(-1)?.body)
  expect(text).toMatch(/^SFATAL/)
  return text
}

async function cancel(client: RawPostgres, key: Buffer): Promise<void> {
  client.send(cancelRequest(key))
  expect(await client.replies()).toEqual([])
}

describe('a port without TLS', () => {
  it('declines encryption, and negotiates version 3.0', async () => {
    const client = new RawPostgres((await start()).port)
    expect([await client.request(gssRequest), await client.request(sslRequest)]).toEqual(['N', 'N'])
    client.send(startup({ user: 'ann', '_pq_.x': '1' }, 2))
    const replies = await client.replies()
    expect(replies[0]).toEqual({
      type: 'v',
      body: Buffer.concat([i32(3 << 16), i32(1), Buffer.from('_pq_.x\0')]),
    })
    expect(replies.map(({ type }) => type).join('')).toMatch(/^vRKS+Z$/)
  })

  it('ends a connection with the reason', async () => {
    const { port } = await start({ messageTimeoutMs: 100 })
    const latin1 = startup({ user: 'ann', client_encoding: 'LATIN1' })
    expect(await fatalOf(new RawPostgres(port), latin1)).toMatch(/LATIN1.*UTF8/)
    for (const [message, reason] of [
      [frame('?'), /C08P01.*invalid message type/],
      [Buffer.concat([Buffer.from('Q'), i32(1 << 30)]), /frameBytesMax/],
      [Buffer.from('Q'), /messageTimeoutMs/],
    ] as const)
      expect(await fatalOf(await RawPostgres.open(port), message)).toMatch(reason)
    const old = new RawPostgres(port)
    await old.request(sslRequest)
    expect(await fatalOf(old, frame('', i32(2 << 16)))).toMatch(/C0A000.*version 2\.0/)
  })

  it('disconnects a client that stops after the SSLRequest', async () => {
    const client = new RawPostgres((await start({ helloTimeoutMs: 100 })).port)
    await client.request(sslRequest)
    expect(await client.replies()).toEqual([])
  })

  it('ends idle transactions, but not idle connections', async () => {
    const { port } = await start()
    const [idle, explicit, implicit] = [
      await RawPostgres.open(port),
      await RawPostgres.open(port),
      await RawPostgres.open(port),
    ]
    await explicit.exchange(query('begin'))
    implicit.send(pipelined, flush)
    await implicit.replies('C')
    const { prototype } = PostgresConnection
    const check = Reflect.get(prototype, 'checkOutput')
    const later = vi.spyOn(prototype, 'checkOutput').mockImplementation(function (
      this: PostgresConnection,
      now,
    ) {
      check.call(this, now + idleTransactionMsMax)
    })
    onTestFinished(() => later.mockRestore())
    for (const client of [explicit, implicit])
      expect(await fatalOf(client)).toMatch(/C25P03.*idleTransactionMsMax/)
    expect(await idle.exchange(query(''))).toEqual(['I', 'Z I'])
  })

  it('cancels with the secret key, also at connectionsMax, and on a disconnect', async () => {
    const broker = await start({ connectionsMax: 1 })
    const { port } = broker
    const client = await RawPostgres.open(port)
    expect(await fatalOf(new RawPostgres(port), startup())).toMatch(/C53300.*connectionsMax/)
    // Nothing runs yet, so it must not affect what follows.
    await cancel(new RawPostgres(port), client.key)
    client.send(pipelined, flush)
    await client.replies('C')
    await cancel(
      new RawPostgres(port),
      Buffer.from(client.key.map((byte, i) => (i === 7 ? ~byte : byte))),
    )
    expect(await client.exchange(pipelined, sync)).toContain('C SET')
    client.send(query(endless))
    await untilBusy(broker, 1)
    await cancel(new RawPostgres(port), client.key)
    expect(await client.exchange()).toEqual(['E 57014', 'Z I'])
    await untilBusy(broker, 0)
    client.send(query(endless), query('select 1'))
    await untilBusy(broker, 1)
    client.socket.destroy()
    await untilBusy(broker, 0)
  })

  it('stops producing rows for a client that does not read, and then disconnects it', async () => {
    const broker = await start({ slowConsumerMs: 100 })
    const client = await RawPostgres.open(broker.port)
    client.socket.pause()
    client.send(query(endlessRows))
    await untilMetric(broker, 'logloom_ws_closed_total{code="3008"}', count => count === 1)
    await untilBusy(broker, 0)
    client.socket.resume()
    await client.replies('')
    // The socket buffers of the kernel hold a few MiB.
    expect(client.socket.bytesRead).toBeLessThan(32 << 20)
  })

  it('lets a pipeline finish during a graceful shutdown', async () => {
    const broker = await start({ drainMs: 600_000 })
    const [idle, active] = [
      await RawPostgres.open(broker.port),
      await RawPostgres.open(broker.port),
    ]
    idle.send(flush)
    active.send(pipelined, flush)
    await active.replies('C')
    const closed = broker.close()
    expect(await fatalOf(idle)).toMatch('C57P01')
    expect(await active.exchange(pipelined, sync)).toEqual(['1', '2', 'C SET', 'Z I'])
    expect(await fatalOf(active)).toMatch('C57P01')
    await closed
  })
})

describe('with authentication', () => {
  const principal = 'User:analyst'
  let broker: SecureBroker
  let port: number
  beforeAll(async () => {
    broker = await SecureBroker.start({ ...settings, sqlPrincipals: [principal] })
    port = broker.running?.port ?? 0
  })
  afterAll(() => broker.close())
  const login = (token: string): Promise<string> =>
    fatalOf(new RawPostgres(port), startup(), password(token))

  it('rejects and logs wrong passwords, and queries without one', async () => {
    expect(await login('guess')).toMatch('C28P01')
    expect(broker.logged.join()).toMatch(/authentication failed/i)
    expect(broker.logged.join()).not.toMatch('guess')
    expect(await fatalOf(new RawPostgres(port), startup(), query('select 1'))).toMatch(
      'expected a password',
    )
  })

  it('rejects principals that are not trusted', async () => {
    const { token } = await (await broker.connect())
      .admin()
      .createToken({ principal: 'User:other' })
    expect(await login(token)).toMatch(/C42501.*sqlPrincipals/)
  })

  it("applies the principal's permissions, quota and revocation", async () => {
    const admin = (await broker.connect()).admin()
    const { token, tokenId } = await admin.createToken({ principal })
    await admin.setQuota(principal, { connections: 1 })
    const client = await RawPostgres.open(port, token)
    expect(await client.exchange(query('create table t (a int)'))).toEqual(['E 42501', 'Z I'])
    expect(await login(token)).toMatch('C53400')
    expect((await admin.listConnections()).connections).toContainEqual(
      expect.objectContaining({ principal, client: 'postgres' }),
    )
    await admin.revokeToken(tokenId)
    expect(await fatalOf(client)).toMatch(/C28P01.*revoked/)
  })
})

describe('a TLS port', () => {
  const authority = new TestCa()
  const tls = { ca: authority.cert }
  const directory = suiteDirectory()
  const issue = () =>
    writeCertificate(directory, 'broker', authority.issue({ names: ['127.0.0.1'] }))
  let broker: SecureBroker
  let port: number
  beforeAll(async () => {
    const { certFile: tlsCertFile, keyFile: tlsKeyFile } = issue()
    broker = await SecureBroker.start({
      ...settings,
      tlsCertFile,
      tlsKeyFile,
      tlsReloadIntervalMs: 50,
    })
    port = broker.running?.port ?? 0
  })
  afterAll(() => broker.close())

  async function upgrade() {
    const client = new RawPostgres(port)
    expect([await client.request(gssRequest), await client.request(sslRequest)]).toEqual(['N', 'S'])
    return { client, socket: await client.startTls({ ...tls, ALPNProtocols: ['postgresql'] }) }
  }

  it('serves a client that starts with the TLS handshake', async () => {
    const client = new RawPostgres(port)
    await once(client.socket, 'connect')
    expect((await client.startTls({ ...tls, ALPNProtocols: ['postgresql'] })).alpnProtocol).toBe(
      'postgresql',
    )
    expect(await client.exchange(startup(), password(broker.adminToken))).toEqual([
      'R',
      'R',
      'K',
      'Z I',
    ])
  })

  it('asks for no password in clear text, and accepts nothing after the SSLRequest', async () => {
    expect(await new RawPostgres(port).exchange(startup())).toEqual(['E 28000'])
    expect(await new RawPostgres(port).exchange(sslRequest, startup())).toEqual(['E 08P01'])
  })

  it('accepts a CancelRequest with and without TLS', async () => {
    const { client } = await upgrade()
    await client.exchange(startup(), password(broker.adminToken))
    for (const canceler of [
      async () => (await upgrade()).client,
      async () => new RawPostgres(port),
    ]) {
      client.send(query(`commit; ${endless}`))
      await client.replies('C')
      await cancel(await canceler(), client.key)
      expect(await client.exchange()).toEqual(['E 57014', 'Z I'])
    }
  })

  it('presents a renewed certificate', async () => {
    const serialNumber = async (): Promise<string> =>
      (await upgrade()).socket.getPeerCertificate().serialNumber
    const before = await serialNumber()
    issue()
    await until(() => broker.logged.some(line => line.startsWith('loaded a new certificate')))
    expect(await serialNumber()).not.toBe(before)
  })
})
