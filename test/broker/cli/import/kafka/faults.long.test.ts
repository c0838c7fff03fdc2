// `logloom import` with `kill -9` of the importer, the broker and Kafka's nodes, and a Kafka that loses records.

import { readdirSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { backendProgram } from '../../../../harness/installed.ts'
import { Rng } from '../../../../simulation/world.ts'
import {
  KafkaServers,
  type KafkaServersOptions,
} from '../../../../support/backends/kafka-server.ts'
import {
  type RunningCommand,
  start,
  startBroker,
} from '../../../../support/broker/cli/cli-process.ts'
import { expectFailure, expectSame, hostOf, Source, sourceProperties } from './source.ts'
import { Application } from './traffic.ts'

const lines = (count: number, text: string): readonly string[] =>
  Array.from({ length: count }, (_, i) => `key ${i}:${`${text} ${i}`.padEnd(500, '.')}`)

async function startSource(
  options: KafkaServersOptions = {},
): Promise<readonly [KafkaServers, Source]> {
  const kafka = await KafkaServers.start({
    ...options,
    properties: { ...sourceProperties, ...options.properties },
  })
  onTestFinished(() => kafka.close())
  return [kafka, await Source.open(kafka.hosts)]
}

/** Waits for a status line that was printed after the call, and has no lag. */
async function untilCaughtUp(follower: RunningCommand): Promise<void> {
  const seen = follower.stdout().length
  await follower.until(out => /^0\.\d s behind, lag 0 offsets/m.test(out.slice(seen)))
}

describe.skipIf('skip' in backendProgram('kafka'))('an import', () => {
  it('is not changed by kill -9 of the importer or the broker at random moments', async () => {
    const rng = new Rng(1)
    const [, source] = await startSource()
    let broker = await startBroker()
    const application = new Application('live')
    const topics = ['live', ...Array.from({ length: 20 }, (_, i) => `old-${i}`)]
    await Promise.all(topics.map(topic => source.createTopic(topic, 3)))
    for (const topic of topics.slice(1))
      await source.produceLines(topic, lines(5000, topic), '-X', 'batch.num.messages=20')
    const stops = await Promise.all([application.produce(source), application.consume(source)])
    const command = (mode: string) => start(['import', source.url, mode, '--url', broker.url])
    /** Kills the importer, and sometimes the broker before it. */
    const interrupt = async (importer: RunningCommand, msMax: number): Promise<void> => {
      await Promise.race([sleep(rng.int(msMax)), importer.exited])
      if (rng.chance(0.4)) {
        await broker.stop('SIGKILL')
        broker = await startBroker({ data: broker.data, port: broker.port })
        await sleep(rng.int(500))
      }
      importer.child.kill('SIGKILL')
      await importer.exited
    }
    for (let i = 0; i < 12; i++) await interrupt(command('--follow'), 300 + 200 * i)

    const follower = command('--follow')
    await follower.until(out => out.includes('behind'))
    await broker.stop('SIGKILL')
    broker = await startBroker({ data: broker.data, port: broker.port })
    for (const stop of stops) await stop()
    await untilCaughtUp(follower)
    for (let i = 0; i < 3; i++) await interrupt(command('--cutover'), 5000)
    expect(await command('--cutover').exited).toMatchObject({ code: 0 })
    expect(await follower.exited).toMatchObject({ code: 0 })
    for (const topic of topics)
      expect(await expectSame(source, broker, topic)).toBe(
        topic === 'live' ? application.sent : 5000,
      )
    const offsetsOf = async ({ admin }: Source) =>
      (await admin.fetchOffsets({ groupId: 'live-readers', topics: ['live'] }))[0]?.partitions
        .map(each => `${each.partition}: ${each.offset}`)
        .sort()
    expect(await offsetsOf(await Source.open([hostOf(broker)]))).toEqual(await offsetsOf(source))
  })

  it('follows a failover of three nodes', async () => {
    const [kafka, source] = await startSource({
      nodes: 3,
      properties: { 'offsets.topic.replication.factor': '3' },
    })
    const broker = await startBroker()
    await source.createTopic('orders', 6)
    await kafka.inSync()
    const follower = start(['import', source.url, '--follow', '--url', broker.url])
    await source.produceLines('orders', lines(1000, 'before'))
    await untilCaughtUp(follower)
    await kafka.kill(await kafka.leader('orders'))
    await source.produceLines('orders', lines(1000, 'after'))
    await untilCaughtUp(follower)
    expect(await broker.run(['import', source.url, '--cutover'])).toMatchObject({ code: 0 })
    const survivor = await Source.open([kafka.hosts[await kafka.leader('orders')] as string])
    expect(await expectSame(survivor, broker, 'orders')).toBeGreaterThanOrEqual(2000)
  })

  it('outlasts a restart of Kafka, and refuses a topic that has lost records and grown again', async () => {
    const [kafka, source] = await startSource()
    const broker = await startBroker()
    const follow = (topic: string) =>
      start(['import', source.url, '--topic', topic, '--follow', '--url', broker.url])
    for (const topic of ['intact', 'cut']) {
      await source.createTopic(topic, 1)
      await source.produceLines(topic, lines(100, 'old'), '-X', 'batch.num.messages=10')
    }
    const [intact, cut] = [follow('intact'), follow('cut')]
    await Promise.all([intact, cut].map(untilCaughtUp))
    cut.child.kill('SIGKILL')

    // A power failure loses what Kafka has not synced.
    await kafka.kill(0)
    const directory = join(kafka.dataOf(0), 'cut-0')
    const segment = join(
      directory,
      readdirSync(directory).find(name => name.endsWith('.log')) ?? '',
    )
    truncateSync(segment, Math.floor(statSync(segment).size / 2))
    await kafka.restart(0)
    const cutOver = (topic: string) =>
      broker.run(['import', source.url, '--topic', topic, '--cutover'])
    expectFailure(
      await cutOver('cut'),
      /SOURCE_CHANGED: cut\[0] was truncated or recreated .* copied up to 100/,
    )
    for (const topic of ['intact', 'cut']) await source.produceLines(topic, lines(100, 'new'))
    expectFailure(
      await cutOver('cut'),
      /SOURCE_CHANGED: cut\[0] was truncated in Kafka to offset \d\d,/,
    )
    await untilCaughtUp(intact)
    expect(await cutOver('intact')).toMatchObject({ code: 0 })
    expect(await expectSame(source, broker, 'intact')).toBe(200)
  })
})
