// Runs all applications at once on three nodes while their log moves from ZooKeeper to etcd to `native` to a striped
// loglet. Each workload must make progress on each loglet and keep its invariant, and no client may see an error.
//
// Areas: broker/applications

import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { backendProgram } from '../../harness/installed.ts'
import { Rng } from '../../simulation/world.ts'
import { startEtcd } from '../../support/backends/etcd-server.ts'
import { startZooKeeper } from '../../support/backends/zookeeper-server.ts'
import { runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { testSeed } from '../../support/seed.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { TableTransactions, transactionKinds } from './table-transactions.ts'
import { Tally } from './table-workload.ts'
import { Workers } from './workers.ts'
import { FailoverSession } from './zookeeper-session.ts'
import { ZooKeeperLock } from './zookeeper-workloads.ts'

const etcdProgram = backendProgram('etcd')
const partitions = 3

interface Run {
  readonly cluster: ClusterOfProcesses
  readonly client: Client
  readonly directory: string
  readonly tally: Tally
  readonly workers: Workers
  readonly closeLater: (close: () => Promise<void>) => void
}

interface Audit {
  readonly previousSize: number
  readonly size: number
  readonly compared: number
}

/** Starts its workers. @returns the check to run after they have stopped */
type Workload = (run: Run) => Promise<() => Promise<void>>

async function cli({ cluster }: Run, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCli([...args, '--url', cluster.urls.join()])
  if (code !== 0)
    throw new Error(`logloom ${args.join(' ')} ended with ${code}: ${stdout}${stderr}`)
  return stdout
}

/** Each partition gets the numbers from 0, and a consumer group must see each once and in order. */
const kafkaClient: Workload = async ({ cluster, client, tally, workers, closeLater }) => {
  await client.admin().createTopic('orders', { partitions })
  const kafka = new Kafka({
    brokers: cluster.urls.map(url => new URL(url).host),
    // KafkaJS logs the error responses that its retries hide.
    logLevel: logLevel.ERROR,
    logCreator: () => entry => tally.check(false, 'Kafka error', entry.log),
  })
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 })
  const consumer = kafka.consumer({ groupId: 'shipping', maxWaitTimeInMs: 500 })
  closeLater(async () => void (await Promise.all([producer.disconnect(), consumer.disconnect()])))
  const next = Array.from({ length: partitions }, () => 0)
  await Promise.all([producer.connect(), consumer.connect()])
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({
    eachMessage: ({ partition, message }) => {
      const [value, expected] = [Number(String(message.value)), next[partition]]
      tally.check(value === expected, 'lost or duplicate record', { partition, value, expected })
      next[partition] = value + 1
      tally.count('consumed')
      return Promise.resolve()
    },
  })
  workers.repeat(async () => {
    const value = `${tally.of('produced')}`
    await producer.send({
      topic: 'orders',
      messages: next.map((_, partition) => ({ partition, value })),
    })
    tally.count('produced')
  })
  return async () => {
    await workers.until(() => next.every(count => count >= tally.of('produced')))
    const { rows } = await client.sql('select count(*) as records from orders')
    expect(rows).toEqual([{ records: partitions * tally.of('produced') }])
  }
}

/** Transfers keep the sum of two tables, as seen by transactions and by SQL. */
const tablesAndSql: Workload = async ({ cluster, client, tally, workers, closeLater }) => {
  const transactions = new TableTransactions(tally, new Rng(testSeed))
  await transactions.setUp(client)
  const other = await connect(cluster.urls.toReversed())
  closeLater(() => other.close())
  const sum = async (): Promise<unknown> => {
    const { rows } = await other.sql(`
      select sum(_value::int)::int as total
      from (select _key, _value from checking union all select _key, _value from savings)
      where _key like 'account/%'`)
    return rows[0]?.['total']
  }
  const total = await sum()
  expect(total).toBeGreaterThan(0)
  for (const each of [client, other]) workers.repeat(() => transactions.step(each))
  workers.repeat(async () => {
    const now = await sum()
    tally.check(now === total, 'wrong sum in SQL', now)
    tally.count('sql')
  })
  return () => transactions.checkLedger(client)
}

const zookeeperLock: Workload = async ({ cluster, tally, workers, closeLater }) => {
  const ports = cluster.zookeeperPorts
  const sessions = await Promise.all(ports.map(port => FailoverSession.open(() => ports, port)))
  const lock = new ZooKeeperLock(tally)
  await lock.setUp(sessions[0] as FailoverSession)
  for (const session of sessions) {
    closeLater(() => session.close())
    workers.repeat(() => lock.step(session))
  }
  return async () => expect(sessions.map(session => session.connectionLosses)).toEqual([0, 0, 0])
}

/** The auditor fails unless each checkpoint is consistent with the one that it kept. */
const auditedTopic: Workload = async run => {
  const { client, directory, tally, workers } = run
  const [key, state] = [join(directory, 'audit.key'), join(directory, 'audit.state')]
  await cli(run, 'topic', 'create', 'audit', '--verifiable', '--partitions', '1')
  writeFileSync(key, await cli(run, 'proof', 'key', 'audit', '--format', 'table'))
  let size = 0
  const audit = async (...flags: string[]): Promise<Audit> => {
    const output = await cli(
      run,
      'proof',
      'audit',
      'audit',
      '--key',
      key,
      '--state',
      state,
      '--format',
      'json',
      ...flags,
    )
    const result = (JSON.parse(output) as { partitions: [Audit] }).partitions[0]
    tally.check(result.previousSize === size, 'the auditor lost its checkpoint', result)
    if (result.size > size) tally.count('checkpoint')
    size = result.size
    return result
  }
  const producer = client.producer()
  workers.repeat(async () => {
    await producer.send('audit', { value: `event ${tally.of('event')}` })
    tally.count('event')
  })
  workers.repeat(async () => void (await audit()))
  return async () => {
    await workers.until(async () => (await audit()).size >= tally.of('event'))
    expect(await audit('--full')).toMatchObject({
      size: tally.of('event'),
      compared: tally.of('event'),
    })
  }
}

it.skipIf('skip' in etcdProgram || 'skip' in backendProgram('zookeeper'))(
  'serves Kafka, tables, SQL, ZooKeeper and audits without an error while the log moves between four loglets',
  ({ annotate }) =>
    withDirectory(async directory => {
      const closers: (() => Promise<void>)[] = []
      const closeLater = (close: () => Promise<void>): void => void closers.unshift(close)
      const tally = new Tally()
      const workers = new Workers(tally)
      try {
        const zookeeper = await startZooKeeper()
        closeLater(() => zookeeper.close())
        const etcd = await startEtcd('path' in etcdProgram ? etcdProgram.path : '')
        closeLater(() => etcd.close())
        const specs = [
          `zookeeper://${zookeeper.hosts.join()}/logloom`,
          `etcd://${etcd.address('logloom')}`,
          'native',
          'striped:3,servers=shared:native',
        ] as const
        const signingKey = join(directory, 'proof.key')
        const { privateKey } = generateKeyPairSync('ed25519')
        writeFileSync(signingKey, privateKey.export({ type: 'pkcs8', format: 'pem' }), {
          mode: 0o600,
        })
        const args = ['--sql', '--proof-key-file', signingKey, '--loglet', specs[0]]
        const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, {
          args,
          zookeeper: true,
        })
        closeLater(() => cluster.close())
        const client = await connect(cluster.urls)
        closeLater(() => client.close())
        const run = { cluster, client, directory, tally, workers, closeLater }
        const checks: (() => Promise<void>)[] = []
        for (const start of [kafkaClient, tablesAndSql, zookeeperLock, auditedTopic])
          checks.push(await start(run))

        for (const spec of specs) {
          if (spec !== specs[0]) await cli(run, 'log', 'switch', spec)
          if (spec === 'native') await cli(run, 'log', 'move', 'all', spec)
          await Promise.all([
            workers.progress(
              ['produced', 'consumed', 'lock', 'event', ...transactionKinds],
              20,
              spec,
            ),
            workers.progress(['sql', 'checkpoint'], 2, spec),
          ])
          expect((await client.admin().describeLog()).segments.at(-1)?.spec).toBe(spec)
        }
        await workers.stop()
        for (const check of checks) await check()
        await cli(run, 'log', 'verify')
        expect(tally.anomalies).toEqual({})
        // Failed transactions are counted by their outcome.
        expect(Object.keys(tally.counts).filter(name => name.endsWith('transactions'))).toEqual([])
        await annotate(JSON.stringify(tally.counts))
      } finally {
        workers.abandon()
        for (const close of closers) await close()
      }
    }),
  900_000,
)
