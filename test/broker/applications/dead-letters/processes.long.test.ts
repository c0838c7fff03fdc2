// The CLI against real processes: a command and a node that are killed, Kafka members, retention and a backup.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { cliPath, runCli } from '../../../support/broker-process.ts'
import { withCluster } from '../../../support/cluster.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { caughtUp, failAll, failureHeaders, lagOf, pending } from './helpers.ts'

async function writeLetters(client: Client, count: number): Promise<void> {
  await client.admin().createTopics(['orders', 'dlq'], { partitions: 3 })
  await client.admin().resetOffsets('g', { topics: ['orders'], to: 'end' })
  const letters = Array.from({ length: count }, (_, n) => ({
    topic: 'dlq',
    key: `k${n % 50}`,
    value: `${n}`,
    headers: failureHeaders('g', n, (n % 50) % 3),
  }))
  await client.producer().sendBatch(letters)
}

async function start(settings = {}) {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...settings })
  const client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  return { broker, client, cli: (...args: string[]) => runCli([...args, '--url', broker.url]) }
}

it('replays each letter once and in key order, although commands and a node are killed', () =>
  withCluster(async (cluster, client) => {
    const count = 20_000
    await writeLetters(client, count)
    const args = (urls: readonly string[]) => [
      'dead-letter',
      'replay',
      'dlq',
      '--all',
      '--url',
      urls.join(),
    ]
    const commands = cluster.urls.map(url =>
      spawn(process.execPath, [cliPath, ...args([url])], { stdio: 'ignore' }),
    )
    const exits = commands.map(command => once(command, 'exit'))
    await until(async () => ((await lagOf(client, 'g')) ?? 0) > 0)
    for (const command of commands) command.kill('SIGKILL')
    await cluster.kill(1)
    await Promise.all(exits)
    expect((await pending(client)).length).toBeGreaterThan(0)
    const seen: number[] = []
    const consumer = client.consumer({ groupId: 'g', topics: 'orders', autoCommitIntervalMs: 50 })
    void consumer.run(({ offset }) => seen.push(offset), { concurrency: 4 })
    const repeated = await Promise.all([
      runCli(args(cluster.urls)),
      runCli(args(cluster.urls.toReversed())),
    ])
    expect(repeated.map(({ code }) => code)).toEqual([0, 0])
    await cluster.startNode(1)
    await caughtUp(client, 'g')
    expect(seen.toSorted((a, b) => (a % 50) - (b % 50))).toEqual(
      [...Array(count).keys()].sort((a, b) => (a % 50) - (b % 50)),
    )
    await until(() => cluster.isHealthy())
  }))

it('lists and selects, and fails if it skips a letter', async () => {
  const { client, cli } = await start()
  await writeLetters(client, 5)
  const listed = await cli(
    'dead-letter',
    'replay',
    'dlq',
    '--dry-run',
    '--key',
    'k1',
    '--since',
    '-1h',
  )
  expect(listed.stdout).toMatch(/^PARTITION .*\n.* g +orders\[1\] 1 +k1 +down\n$/)
  expect((await cli('dead-letter', 'replay', 'dlq')).stderr).toContain('--all')
  expect(await cli('dead-letter', 'replay', 'dlq', '--key', 'k1')).toMatchObject({
    code: 0,
    stdout: 'replayed 1 dead letter from dlq\n',
    stderr: expect.stringContaining('warning: group g has no members'),
  })
  await client.producer().send('dlq', { value: 'not a dead letter' })
  const rest = await cli('dead-letter', 'replay', 'dlq', '--all', '--format', 'json')
  expect(rest.code).not.toBe(0)
  expect(JSON.parse(rest.stdout)).toMatchObject({ replayed: 4, skipped: 1 })
})

it('rejects a replay to Kafka clients, whose offsets show no replay topic', async () => {
  const { broker, client } = await start()
  await writeLetters(client, 2)
  await client.admin().replayDeadLetters('dlq', { key: 'k0' })
  const kafka = new Kafka({ brokers: [new URL(broker.url).host], logLevel: logLevel.NOTHING })
  const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 50 })
  await consumer.subscribe({ topics: ['orders'] })
  await consumer.run({ eachMessage: async () => {} })
  await expect(client.admin().replayDeadLetters('dlq')).rejects.toThrow('are Kafka clients')
  expect(await pending(client)).toHaveLength(1)
  const admin = kafka.admin()
  expect((await admin.fetchOffsets({ groupId: 'g' })).map(({ topic }) => topic)).toEqual(['orders'])
  expect((await admin.listTopics()).sort()).toEqual(['dlq', 'orders'])
  await Promise.all([consumer.disconnect(), admin.disconnect()])
})

it.each(['group', 'queue'] as const)(
  'a backup keeps the replays of a %s, and retention frees them once they are finished',
  async kind => {
    const [source, target] = [
      await start({ retentionCheckIntervalMs: 20 }),
      await start({ retentionCheckIntervalMs: 20 }),
    ]
    for (const key of ['a', 'b']) await source.client.producer().send('orders', { key, value: key })
    await failAll(source.client, kind, 'g', 2)
    await source.client.admin().replayDeadLetters('dlq', { key: 'b' })
    const path = join(temporaryDirectory(), 'backup')
    expect(await source.cli('snapshot', 'create', path)).toMatchObject({ code: 0 })
    expect(await target.cli('snapshot', 'restore', path)).toMatchObject({ code: 0 })
    const { client, broker } = target
    expect(await client.admin().replayDeadLetters('dlq')).toMatchObject({ replayed: 1 })
    const seen: unknown[] = []
    const handler = ({ value }: { readonly value: unknown }) => seen.push(value)
    if (kind === 'group')
      void client
        .consumer({ groupId: 'g', topics: 'orders', autoCommitIntervalMs: 10 })
        .run(handler)
    else void client.queue({ group: 'g', topics: 'orders' }).run(handler)
    await caughtUp(client, 'g')
    expect(seen).toEqual(['b', 'a'])
    await until(() => broker.broker.replayTopics('g').get('orders')?.partitions[0]?.bytes === 0)
  },
)
