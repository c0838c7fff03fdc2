// The Kafka loglet and a broker on one real Kafka node, with TLS, SASL and ACLs.

import { pbkdf2Sync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { runLogletConformance } from '../../../loglets/conformance/index.ts'
import {
  appendMany,
  bytesOf,
  entryOf,
  expectEntries,
  failureOf,
  range,
  readAll,
} from '../../../loglets/conformance/suite.ts'
import { entryBytesMax, position } from '../../../loglets/contract.ts'
import { auditTopics } from '../../../loglets/kafka/admin.ts'
import { connectKafka, type KafkaCredentials } from '../../../loglets/kafka/connection.ts'
import { type KafkaClient, KafkaLogletProvider } from '../../../loglets/kafka/kafka-provider.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { incrementalAlterConfigs, resourceTypes } from '../../../wire/kafka/messages/configs.ts'
import {
  alterClientQuotas,
  alterUserScramCredentials,
  createAcls,
} from '../../../wire/kafka/messages/security.ts'
import { deleteRecords } from '../../../wire/kafka/messages/topics.ts'
import { useFileBroker } from '../../broker/file-broker.ts'
import { freePort } from '../../harness/free-port.ts'
import { backendProgram } from '../../harness/installed.ts'
import { KafkaServers } from '../../support/backends/kafka-server.ts'
import { storageBrokers, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { TestCa, writeCertificate } from '../../support/broker/core/security/certificates.ts'
import { kafkaFixture, paramsOf } from '../../support/loglets/kafka/fixture.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const ca = new TestCa()
const identity = ca.issue({ names: ['127.0.0.1'] })
const tls = () => ({ ca: ca.cert, ...identity })
const password = 'pass:word'
const auth = () => `app:${password}`
const security = 'org.apache.kafka.common.security'
const oneLine = (pem: string): string => pem.replaceAll('\n', ' ')

/** Each would break a loglet whose topic did not override it. */
const unsafeDefaults = {
  'min.insync.replicas': '2',
  'unclean.leader.election.enable': 'true',
  'log.retention.ms': '1',
  'log.retention.bytes': '1',
  'log.cleanup.policy': 'compact,delete',
  'log.message.timestamp.type': 'LogAppendTime',
  'compression.type': 'gzip',
  'message.max.bytes': '100000',
}

const properties = {
  ...unsafeDefaults,
  'log.initial.task.delay.ms': '0',
  'log.retention.check.interval.ms': '500',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS;User:CN=127.0.0.1',
  'auto.create.topics.enable': 'true',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.key': oneLine(identity.key),
  'ssl.keystore.certificate.chain': oneLine(identity.cert),
  'ssl.truststore.type': 'PEM',
  'ssl.truststore.certificates': oneLine(ca.cert),
  'listener.name.ssl.ssl.client.auth': 'required',
  'listener.name.sasl_ssl.sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
  'listener.name.sasl_ssl.plain.sasl.jaas.config': `${security}.plain.PlainLoginModule required user_app="${password}";`,
  'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config': `${security}.scram.ScramLoginModule required;`,
  'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config': `${security}.scram.ScramLoginModule required;`,
  'listener.name.sasl_plaintext.sasl.enabled.mechanisms': 'PLAIN',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config': `${security}.plain.PlainLoginModule required user_app="${password}";`,
  'listener.name.sasl_plaintext.plain.connections.max.reauth.ms': '3000',
}

/** Kafka's AclOperation. */
const operations = { read: 3, write: 4, create: 5, delete: 6, describeConfigs: 10 }

describe.skipIf('skip' in backendProgram('kafka'))('one Kafka node', () => {
  let servers: KafkaServers
  type Listener = Parameters<KafkaServers['hostsOf']>[0]
  const addressOf = (prefix: string, options = '', listener: Listener = 'PLAINTEXT'): string =>
    `${servers.hostsOf(listener).join()}/${prefix}?replicas=1${options}`
  const topics = async (prefix: string): Promise<readonly string[]> =>
    [...(await servers.partitions()).keys()].filter(name => name.startsWith(`${prefix}.`))

  function providerWith(credentials: KafkaCredentials = {}): KafkaLogletProvider {
    const provider = new KafkaLogletProvider({
      connect: (host, address) => connectKafka(host, address, credentials),
      clock: nodeClock,
      random: nodeRandom,
    })
    onTestFinished(() => provider.close())
    return provider
  }

  async function setConfig(topic: string, name: string, value: string): Promise<void> {
    const configs = [{ name, operation: 0, value }]
    await servers.request(0, incrementalAlterConfigs, 1, {
      resources: [{ resourceType: resourceTypes.topic, resourceName: topic, configs }],
      validateOnly: false,
    })
  }

  beforeAll(async () => {
    servers = await KafkaServers.start({
      listeners: ['SSL', 'SASL_SSL', 'SASL_PLAINTEXT'],
      properties,
    })
    const allow = (resourceName: string, operation: number) => {
      const prefixedTopic = { resourceType: 2, patternType: 4, resourceName }
      return { ...prefixedTopic, principal: 'User:app', host: '*', operation, permissionType: 3 }
    }
    const acls = Object.values(operations).flatMap(operation => [
      allow('app.', operation),
      ...(operation === operations.delete ? [] : [allow('no-delete.', operation)]),
    ])
    await servers.request(0, createAcls, 3, { acls })
    for (const [mechanism, bits] of [
      [1, 256],
      [2, 512],
    ] as const) {
      const [salt, iterations] = [Buffer.from('salt'), 4096]
      const saltedPassword = pbkdf2Sync(password, salt, iterations, bits / 8, `sha${bits}`)
      const upsertions = [{ name: 'app', mechanism, iterations, salt, saltedPassword }]
      await servers.request(0, alterUserScramCredentials, 0, { deletions: [], upsertions })
    }
    // The node applies its metadata in order, and has all of the above once it has a later topic.
    const provider = new KafkaLogletProvider({
      connect: connectKafka,
      clock: nodeClock,
      random: nodeRandom,
    })
    await provider.create('a', paramsOf(addressOf('ready')))
    await provider.close()
  })
  afterAll(() => servers?.close())

  runLogletConformance(
    'kafka://',
    kafkaFixture(() => addressOf('conformance'), { connect: connectKafka }),
    { describe, it },
  )

  it('stores an entry of the largest size, also on stripes', async () => {
    const loglet = await providerWith().create('a', paramsOf(addressOf('large', '&partitions=2')))
    const bytes = bytesOf(1, entryBytesMax)
    const [item] = await readAll(loglet, await loglet.append([bytes]), 1)
    expect(item?.kind === 'entry' && Buffer.compare(item.bytes, bytes)).toBe(0)
  })

  it("overrides the node's unsafe defaults", async () => {
    const provider = providerWith()
    await provider.create('a', paramsOf(addressOf('defaults')))
    const { cluster } = provider.clients[0] as KafkaClient
    expect([...(await auditTopics(cluster, ['defaults.a']))]).toEqual([['defaults.a', []]])
  })

  it('creates no topic by opening it', async () => {
    const failure = await failureOf(providerWith().open('a', paramsOf(addressOf('absent'))))
    expect([failure.code, await topics('absent')]).toEqual(['LOGLET_LOST', []])
  })

  it('reads records that another client deleted as lost', async () => {
    const loglet = await providerWith().create('a', paramsOf(addressOf('deleted')))
    await appendMany(loglet, 6)
    await loglet.prefixTrim(position(2))
    await servers.request(0, deleteRecords, 2, {
      topics: [{ name: 'deleted.a', partitions: [{ index: 0, offset: 4 }] }],
      timeoutMs: 30_000,
    })
    expect(await readAll(loglet, 0, 4)).toMatchObject([
      { gap: 'trimmed' },
      { gap: 'lost', from: 2 },
    ])
  })

  it('reads batches that Kafka compressed', async () => {
    const loglet = await providerWith().create('a', paramsOf(addressOf('zstd')))
    await setConfig('zstd.a', 'compression.type', 'zstd')
    await providerWith().create('later', paramsOf(addressOf('zstd')))
    for (const n of [0, 5]) await appendMany(loglet, 5, n)
    await expectEntries(loglet, 0, range(0, 10))
    await loglet.seal()
  })

  it('rejects appends to a topic that someone made compacted, but seals it', async () => {
    const loglet = await providerWith().create('a', paramsOf(addressOf('compact')))
    await setConfig('compact.a', 'cleanup.policy', 'compact')
    const failure = await until(() =>
      loglet.append(entryOf(0)).then(
        () => undefined,
        error => error as Error,
      ),
    )
    expect(failure.message).toContain('cleanup.policy')
    await loglet.seal()
  })

  it('keeps writing and reading under a quota, and reports it', async () => {
    const setQuotas = (remove: boolean) => {
      const entity = [{ entityType: 'client-id', entityName: 'logloom' }]
      const values = ['producer_byte_rate', 'consumer_byte_rate'].map(key => ({
        key,
        value: 100_000,
        remove,
      }))
      return servers.request(0, alterClientQuotas, 1, {
        entries: [{ entity, values }],
        validateOnly: false,
      })
    }
    await setQuotas(false)
    onTestFinished(async () => void (await setQuotas(true)))
    const provider = providerWith()
    const loglet = await provider.create('a', paramsOf(addressOf('quota')))
    const append = () => loglet.append(entryOf(0, 100_000))
    await until(async () => (await append()) >= 0 && provider.clients[0]?.cluster.isThrottled)
    const last = await append()
    expect((await readAll(loglet, 0, last + 1)).map(({ kind }) => kind)).toEqual(
      Array(last + 1).fill('entry'),
    )
  })

  it.each<[string, Listener]>([
    ['&tls=true', 'SSL'],
    ['&tls=true&sasl=plain', 'SASL_SSL'],
    ['&tls=true&sasl=scram-sha-256', 'SASL_SSL'],
    ['&tls=true&sasl=scram-sha-512', 'SASL_SSL'],
  ])('needs only the documented ACLs with %s', async (options, listener) => {
    const provider = providerWith({ auth, tls })
    const [id, params] = [nodeRandom.hex(4), paramsOf(addressOf('app', options, listener))]
    await provider.prove(params)
    const loglet = await provider.create(id, params)
    await appendMany(loglet, 3)
    await loglet.seal()
    await loglet.prefixTrim(position(1))
    await expectEntries(loglet, 1, [1, 2])
    await provider.remove(id, params)
  })

  it('keeps appending when its SASL sessions expire', async () => {
    let logins = 0
    const provider = providerWith({ auth: () => (logins++, auth()) })
    const params = paramsOf(addressOf('app', '&sasl=plain', 'SASL_PLAINTEXT'))
    const loglet = await provider.create('expiring', params)
    let next = await loglet.append(entryOf(0))
    const before = logins
    await until(async () => {
      expect(await loglet.append(entryOf(0))).toBe(++next)
      return logins > before
    })
  })

  it.each<[string, Listener, KafkaCredentials, string]>([
    ['app&sasl=plain', 'SASL_PLAINTEXT', { auth: () => 'app:wrong' }, 'correct kafkaAuthFile'],
    [
      'app&tls=true&sasl=scram-sha-512',
      'SASL_SSL',
      { auth: () => 'app:x', tls },
      'correct kafkaAuthFile',
    ],
    ['app&sasl=plain', 'SASL_PLAINTEXT', {}, 'set kafkaAuthFile'],
    ['app&sasl=scram-sha-256', 'SASL_PLAINTEXT', { auth }, 'use sasl=plain'],
    ['app&sasl=plain', 'PLAINTEXT', { auth }, 'omit the option'],
    ['app', 'SASL_PLAINTEXT', {}, 'add sasl=MECHANISM'],
    ['app', 'SSL', {}, 'add tls=true'],
    ['app&tls=true', 'PLAINTEXT', { tls }, 'check that this is a TLS listener'],
    ['app&tls=true', 'SSL', {}, 'kafkaTlsCaFile'],
    ['app&tls=true', 'SSL', { tls: () => ({ ca: ca.cert }) }, 'kafkaTlsCertFile'],
    [
      'no-delete&tls=true&sasl=plain',
      'SASL_SSL',
      { auth, tls },
      'denies Delete on the topics no-delete.*',
    ],
    ['other&tls=true&sasl=plain', 'SASL_SSL', { auth, tls }, 'denies Read, Write'],
  ])('names the remedy for %s on %s (%#)', async (path, listener, credentials, remedy) => {
    const [, prefix = '', options] = /^([^&]*)(.*)$/.exec(path) ?? []
    const proved = providerWith(credentials).prove(paramsOf(addressOf(prefix, options, listener)))
    expect((await failureOf(proved)).message).toContain(remedy)
  })

  describe('under a broker', () => {
    const files = useFileBroker({})
    const send = async (client: Client, from: number, to: number): Promise<void> => {
      const producer = client.producer()
      await Promise.all(range(from, to).map(n => producer.send('t', { value: `${n}` })))
    }
    const valuesOf = async (client: Client): Promise<readonly number[]> => {
      const values = []
      for await (const { value } of client.read('t', { from: 'beginning', until: 'end' }))
        values.push(Number(value))
      return values
    }

    it('rejects a switch to too few or unreachable nodes before anything is written', async () => {
      const admin = (await files.start()).admin()
      await expect(admin.switchLog(`kafka://${servers.hosts.join()}/few`)).rejects.toThrow(
        '?replicas=1',
      )
      await expect(admin.switchLog(`kafka://127.0.0.1:${await freePort()}/few`)).rejects.toThrow(
        'start Kafka',
      )
      expect([(await admin.describeLog()).segments.length, await topics('few')]).toEqual([1, []])
    })

    it('switches to Kafka with credentials from files, restarts, and moves back', async () => {
      const directory = temporaryDirectory()
      const kafkaTlsCaFile = writeCertificate(directory, 'ca', { cert: ca.cert, key: '' }).certFile
      const kafkaAuthFile = join(directory, 'auth')
      writeFileSync(kafkaAuthFile, `${auth()}\n`, { mode: 0o600 })
      const spec = `kafka://${addressOf('app.moved', '&partitions=2&tls=true&sasl=scram-sha-512', 'SASL_SSL')}`
      let client = await files.start({ kafkaAuthFile, kafkaTlsCaFile })
      await send(client, 0, 50)
      await client.admin().switchLog(spec)
      await send(client, 50, 100)
      await client.admin().moveSegment(0, spec)
      await files.stop()

      const topic = (await topics('app.moved')).find(name => name.includes('.000001-')) ?? ''
      await setConfig(topic, 'unclean.leader.election.enable', 'true')
      client = await files.start({ kafkaAuthFile, kafkaTlsCaFile })
      const admin = client.admin()
      expect(await valuesOf(client)).toEqual(range(0, 100))
      await until(async () => JSON.stringify(await admin.health()).includes('set unclean.leader'))
      await admin.switchLog('file')
      for (const index of [0, 1]) await admin.moveSegment(index, 'file')
      expect(await valuesOf(client)).toEqual(range(0, 100))
      await until(async () => (await topics('app.moved')).length === 0)
    })

    it('with `storage` starts from an empty directory, and leaves no topic behind', async () => {
      const { start, spec } = await storageBrokers()
      const kafka = `kafka://${addressOf('storage', '&partitions=2')}`
      const first = await start()
      await withClient(first, async client => {
        await send(client, 0, 50)
        await client.admin().switchLog(kafka)
        await client.admin().trimLog((await client.admin().describeLog()).tail, { force: true })
        await send(client, 50, 100)
        const { checkpoints = [] } = await client.admin().describeLog()
        expect(checkpoints.at(-1)?.spec).toBe(kafka)
      })
      await first.close()
      await withClient(await start(), async client => {
        const admin = client.admin()
        expect(await valuesOf(client)).toEqual(range(50, 100))
        await admin.switchLog(spec())
        for (const { index, spec: from } of (await admin.describeLog()).segments)
          if (from === kafka) await admin.moveSegment(index, spec())
        expect(await valuesOf(client)).toEqual(range(50, 100))
        await until(async () => (await topics('storage')).length === 0)
      })
    })

    it('moves sealed segments to Kafka with tierTo', async () => {
      const tierTo = `kafka://${addressOf('tiered')}`
      const client = await files.start({ tierTo, tierAfterMs: 1000, retentionCheckIntervalMs: 200 })
      await send(client, 0, 100)
      await until(async () => (await client.admin().describeLog()).segments[0]?.spec === tierTo)
      expect(await valuesOf(client)).toEqual(range(0, 100))
    })
  })
})
