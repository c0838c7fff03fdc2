// Types the steps of "Move your data" in docs/operate/import.md under traffic, and imports over TLS and SASL.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createAcls } from '../../../../../wire/kafka/messages/security.ts'
import { Shell } from '../../../../docs/shell.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { KafkaServers } from '../../../../support/backends/kafka-server.ts'
import { rootDirectory, startBroker } from '../../../../support/broker/cli/cli-process.ts'
import { TestCa } from '../../../../support/broker/core/security/certificates.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { until } from '../../../../support/until.ts'
import { expectFailure, expectSame, hostOf, Source, sourceProperties } from './source.ts'
import { Application } from './traffic.ts'

const ca = new TestCa()
const identity = ca.issue({ names: ['127.0.0.1'] })
const oneLine = (pem: string): string => pem.replaceAll('\n', ' ')
const properties = {
  ...sourceProperties,
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.key': oneLine(identity.key),
  'ssl.keystore.certificate.chain': oneLine(identity.cert),
  'listener.name.sasl_ssl.sasl.enabled.mechanisms': 'PLAIN',
  'listener.name.sasl_ssl.plain.sasl.jaas.config':
    'org.apache.kafka.common.security.plain.PlainLoginModule required user_reader="secret";',
}

function stepsOfGuide(): readonly string[] {
  const page = readFileSync(join(rootDirectory, 'docs/operate/import.md'), 'utf8')
  const section = page.split(/^## /m).find(text => text.startsWith('Move your data')) ?? ''
  return [...section.matchAll(/^```sh\n([^`]*)\n```/gm)].flatMap(([, block = '']) =>
    block.split('\n'),
  )
}

describe.skipIf('skip' in backendProgram('kafka'))('a Kafka with ACLs', () => {
  let kafka: KafkaServers
  beforeAll(async () => {
    kafka = await KafkaServers.start({ listeners: ['SASL_SSL'], properties })
    // The permissions that docs/operate/import.md lists, in Kafka's codes.
    const [read, describes, describeConfigs] = [3, 8, 10]
    const acl = { patternType: 4, principal: 'User:reader', host: '*', permissionType: 3 }
    const acls = [
      ...[read, describes, describeConfigs].map(operation => ({
        resourceType: 2,
        resourceName: 'shared',
        operation,
      })),
      { resourceType: 2, resourceName: 'listed', operation: describes },
      { resourceType: 3, resourceName: 'shared', operation: describes },
    ]
    await kafka.request(0, createAcls, 3, { acls: acls.map(each => ({ ...acl, ...each })) })
    return () => kafka.close()
  })

  it('the guide moves a group under load: each record is handled once', async () => {
    const [source, broker] = await Promise.all([Source.open(kafka.hosts), startBroker()])
    const shell = new Shell(temporaryDirectory(), broker.port)
    onTestFinished(() => shell.end())
    const steps = stepsOfGuide().map(step => step.replace('kafka.example:9092', source.host))
    const [dryRun = '', follow = '', cutOver = ''] = steps
    expect(steps).toHaveLength(3)
    const application = new Application('orders')
    await source.createTopic('orders', 4)
    const [stopProducer, stopConsumer] = await Promise.all([
      application.produce(source),
      application.consume(source),
    ])
    await until(() => application.handled.length > 200)

    const plan = (await shell.type(dryRun))()
    expect(plan).toMatch(/^orders-readers +4 +yes$/m)
    expect(plan).toContain('5 ACLs (User:reader)')
    const followed = await shell.type(follow)
    await until(() => followed().includes('s behind'))
    await stopConsumer()
    // The group is moved with a lag.
    await until(() => application.sent > application.handled.length + 100)
    await stopProducer()
    expect((await shell.type(cutOver))()).toMatch(/^OUTCOME +imported$/m)
    await until(() => followed().includes('OUTCOME'))
    expect(await expectSame(source, broker, 'orders')).toBe(application.sent)

    const [target, moved] = [await Source.open([hostOf(broker)]), application.sent]
    const [stopAgain] = await Promise.all([
      application.produce(target),
      application.consume(target),
    ])
    await until(() => application.sent > moved + 100)
    await stopAgain()
    await until(() => application.handled.length >= application.sent)
    expect(application.handled.toSorted((a, b) => a - b)).toEqual([
      ...Array(application.sent).keys(),
    ])
  })

  it('needs only the documented permissions, over TLS and SASL', async () => {
    const [source, broker] = await Promise.all([Source.open(kafka.hosts), startBroker()])
    for (const topic of ['shared', 'listed']) await source.createTopic(topic, 1)
    await source.produceLines('shared', ['a:1', 'b:2'])
    await source.admin.setOffsets({
      groupId: 'shared',
      topic: 'shared',
      partitions: [{ partition: 0, offset: '1' }],
    })
    const cwd = temporaryDirectory()
    for (const [name, text] of [
      ['ca.pem', ca.cert],
      ['user.txt', 'reader:secret\n'],
      ['wrong.txt', 'reader:wrong'],
    ] as const)
      writeFileSync(join(cwd, name), text, { mode: 0o600 })
    const url = `kafka://${kafka.hostsOf('SASL_SSL').join()}?tls=true&sasl=plain`
    const importWith = (...flags: readonly string[]) =>
      broker.run(['import', url, ...flags], { cwd })
    const [trust, user] = [
      ['--kafka-tls-ca-file', 'ca.pem'],
      ['--kafka-auth-file', 'user.txt'],
    ]

    expectFailure(await importWith(...user), /certificate.*--kafka-tls-ca-file/)
    expectFailure(await importWith(...trust), /needs credentials: set --kafka-auth-file\n/)
    expectFailure(
      await importWith(...trust, '--kafka-auth-file', 'wrong.txt'),
      /rejected the credentials/,
    )
    expectFailure(
      await importWith(...trust, '--kafka-auth-file', 'absent.txt'),
      /--kafka-auth-file: cannot read/,
    )
    expectFailure(
      await importWith(...trust, ...user),
      /listed.*AUTHORIZATION_FAILED\n.*DescribeConfigs and Read/,
    )
    const plan = await importWith(...trust, ...user, '--pattern', 'sha.*', '--dry-run')
    expect(plan).toMatchObject({ code: 0, stderr: '' })
    expect(plan.stdout).toContain('ACLs, if there are any (this Kafka user may not list them)')
    const result = await importWith(
      ...trust,
      ...user,
      '--topic',
      'shared',
      '--cutover',
      '--format',
      'json',
    )
    expect(JSON.parse(result.stdout)).toMatchObject({
      outcome: 'imported',
      topics: [{ topic: 'shared', partitions: 1, offsets: 2 }],
      groups: [{ group: 'shared', partitions: 1 }],
    })
    expect(await expectSame(source, broker, 'shared')).toBe(2)
  })
})
