// A dry run, `--follow` and a cutover from an imitation of each service in services.ts, in front of a real Kafka.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { HiddenTopic } from '../../../../../broker/cli/import/hidden-topic.ts'
import { openConnection } from '../../../../../client/connection/open-connection.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { KafkaServers } from '../../../../support/backends/kafka-server.ts'
import { start, startBroker } from '../../../../support/broker/cli/cli-process.ts'
import { TestCa } from '../../../../support/broker/core/security/certificates.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { until } from '../../../../support/until.ts'
import { type Behavior, startServiceProxy } from './service-proxy.ts'
import { awsEnvironment, type Service, services } from './services.ts'
import { expectFailure, expectSame, hostOf, Source, sourceProperties } from './source.ts'
import { Application } from './traffic.ts'

const ca = new TestCa()
const identity = ca.issue({ names: ['127.0.0.1'] })
const yearAgo = Date.now() - 365 * 86_400_000

describe.skipIf('skip' in backendProgram('kafka'))('an import', () => {
  let kafka: KafkaServers
  beforeAll(async () => {
    kafka = await KafkaServers.start({
      properties: { ...sourceProperties, 'offsets.retention.minutes': '43200' },
    })
    return () => kafka.close()
  })

  /** Starts the imitation, which lists its own topics and those that start with its name, and a broker. */
  async function prepare({
    name,
    behavior,
    ownTopics,
    query,
    authFile,
    needsCertificate,
  }: Service) {
    const cwd = temporaryDirectory()
    const isTls = query.includes('tls=true')
    const files = {
      'auth-file': authFile,
      'tls-ca-file': isTls ? ca.cert : undefined,
      ...(needsCertificate && { 'tls-cert-file': identity.cert, 'tls-key-file': identity.key }),
    }
    const flags = Object.entries(files).flatMap(([flag, text]) => {
      if (text === undefined) return []
      writeFileSync(join(cwd, flag), text, { mode: 0o600 })
      return [`--kafka-${flag}`, flag]
    })
    const [host, broker, source] = await Promise.all([
      startServiceProxy({
        target: kafka.hosts[0] as string,
        behavior,
        isVisible: each => each.startsWith(`${name}_`) || ownTopics.includes(each),
        tls: isTls ? { ...identity, ca: ca.cert, requestCert: needsCertificate } : undefined,
      }),
      startBroker({ args: ['--log-retention-bytes', '1'] }),
      Source.open(kafka.hosts),
    ])
    const command = (...more: readonly string[]) =>
      start(['import', `kafka://${host}${query}`, ...flags, ...more, '--url', broker.url], {
        cwd,
        env: { ...awsEnvironment, HOME: cwd },
      })
    return { broker, source, command }
  }

  it.each(services)('moves records, settings and a group from $name', async service => {
    const { broker, source, command } = await prepare(service)
    const [orders, prices] = [`${service.name}_orders`, `${service.name}_prices`]
    const groupId = `${orders}-readers`
    await source.createTopic(orders, 3)
    await source.createTopic(prices, 1, { 'cleanup.policy': 'compact' })
    for (const topic of service.ownTopics) await source.createTopic(topic, 1)
    await source.produceLines(prices, ['a:1', 'b:2', 'c:'], '-Z', '-z', 'lz4')
    const application = new Application(orders)
    const [stopProducer, stopConsumer] = await Promise.all([
      application.produce(source),
      application.consume(source),
    ])
    await until(() => application.handled.length > 100)

    const plan = await command('--dry-run').exited
    expect(plan).toMatchObject({ code: 0 })
    const { notes, ownTopics } = service
    for (const note of [...notes, ...ownTopics]) expect(plan.stdout + plan.stderr).toMatch(note)
    const named = /with --group/.test(plan.stdout) ? ['--group', groupId] : []
    if (named.length === 0) expect(plan.stdout).toMatch(new RegExp(`^${groupId} +\\d +yes$`, 'm'))

    const follower = command('--follow')
    await follower.until(out => out.includes('s behind'))
    await stopConsumer()
    await until(() => application.sent > application.handled.length + 40)
    await stopProducer()
    expect(await command('--cutover', ...named).exited).toMatchObject({ code: 0 })
    expect(await follower.exited).toMatchObject({ code: 0 })

    expect(await expectSame(source, broker, orders)).toBe(application.sent)
    expect(await expectSame(source, broker, prices)).toBe(3)
    const target = await Source.open([hostOf(broker)])
    expect((await target.admin.listTopics()).sort()).toEqual([orders, prices])
    const [original, copy] = await Promise.all(
      [source, target].map(async ({ admin }) => {
        const topics = await admin.fetchOffsets({ groupId, topics: [orders] })
        return topics
          .flatMap(({ partitions }) => partitions)
          .map(({ partition, offset }) => `${partition}: ${offset}`)
          .sort()
      }),
    )
    expect(copy).toEqual(original)
    expect(copy).toContainEqual(expect.stringMatching(/: [1-9]/))
    const { resources } = await target.admin.describeConfigs({
      resources: [{ type: 2, name: prices }],
      includeSynonyms: false,
    })
    const settings = new Map(
      resources[0]?.configEntries.map(each => [each.configName, each.configValue]),
    )
    for (const [name, pattern] of Object.entries(service.compacted))
      expect(settings.get(name), name).toMatch(new RegExp(`^${pattern}$`))

    for (const topic of ownTopics) await source.produceLines(topic, ['canary:1'])
    expect(await command('--cutover', ...named).exited).toMatchObject({ code: 0 })
    for (const topic of ownTopics) {
      expect(await command('--topic', topic).exited).toMatchObject({ code: 0 })
      expect(await expectSame(source, broker, topic)).toBe(1)
    }
  })

  const custom = (name: string, behavior: Behavior, fields: Partial<Service> = {}): Service => {
    return { name, behavior, ownTopics: [], query: '', compacted: {}, notes: [], ...fields }
  }

  it('counts the retention from the import if the source counts it from the arrival', async () => {
    const editSettings = () => ({ 'cleanup.policy': 'delete', 'retention.ms': '3600000' })
    const { broker, source, command } = await prepare(
      custom('arrival', { editSettings, clusterId: 'arrival' }),
    )
    const topic = 'arrival_events'
    await source.createTopic(topic, 1)
    const producer = await source.producer()
    for (const i of [0, 1])
      await producer.send({ topic, messages: [{ value: 'v', timestamp: String(yearAgo + i) }] })
    const startedAt = Date.now()
    await command('--follow').until(out => out.includes('s behind'))
    const connection = await openConnection(broker.url, {})
    onTestFinished(() => connection.close())
    const hidden = new HiddenTopic(connection, 'arrival', topic)
    const { batches } = await hidden.readPage(0, 0, 2)
    expect(batches.map(({ timestamp }) => timestamp >= startedAt)).toEqual([true, true])
    expect(await command().exited).toMatchObject({ code: 0 })
    const { admin } = await Source.open([hostOf(broker)])
    expect(await admin.fetchTopicOffsetsByTimestamp(topic, yearAgo + 1)).toMatchObject([
      { offset: '1' },
    ])
  })

  it.each([
    [['OAUTHBEARER', 'AWS_MSK_IAM'], /sasl=plain: use sasl=oauthbearer or sasl=aws-msk-iam\n/],
    [['GSSAPI', 'SCRAM-SHA-512'], /sasl=plain: use sasl=scram-sha-512\n/],
    [['GSSAPI', 'AWS_MSK_IAM'], /it has only GSSAPI, AWS_MSK_IAM, .*use a listener with PLAIN/],
  ])('recommends only supported mechanisms among %j', async (mechanisms, remedy) => {
    const logins = Object.fromEntries(mechanisms.map(name => [name, () => false]))
    const { command } = await prepare(
      custom('sasl', { logins }, { query: '?sasl=plain', authFile: 'a:b' }),
    )
    expectFailure(await command('--dry-run').exited, remedy)
  })
})
