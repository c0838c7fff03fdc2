// A group's last error outlives its member and the brokers, and its message reaches only those who may read the record.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import { reportedErrorLengthMax } from '../../../../wire/responses/group-failures.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'
import { earliest, failAll } from '../../applications/dead-letters/helpers.ts'

const secret = 'password=hunter2'

/** The group `g` stops at offset 1 of `orders`. */
async function stopGroup(client: Client, message = secret): Promise<void> {
  for (const value of ['good', 'bad', 'later'])
    await client.producer().send('orders', { key: 'ann', value })
  const consumer = client.consumer({
    groupId: 'g',
    topics: 'orders',
    ...earliest,
    onError: () => {},
  })
  const handle = ({ offset }: { readonly offset: number }): void => {
    if (offset === 1) throw new Error(message)
  }
  await expect(consumer.run(handle)).rejects.toThrow(message.slice(0, 10))
}

const lastError = async (client: Client) => (await client.admin().describeFailures('g')).lastError

describe('on one broker', () => {
  const { broker, client: newClient } = useMemoryBroker()
  const cli = (line: string) => run([...line.split(' '), '--url', broker().url])

  it('the CLI shows the error as one line, with commands that print and skip the record', async () => {
    const client = await newClient()
    await stopGroup(client, `\u001b[31mno\ncard ${'😀'.repeat(500)}`)
    const { message = '' } = (await lastError(client)) ?? {}
    expect(message.length).toBeLessThanOrEqual(reportedErrorLengthMax)
    expect(message).toMatch(/😀…$/u)
    const { stdout } = await cli('group describe g')
    expect(stdout).toMatch(/LAST ERROR +\S*no\S+card 😀/u)
    expect(stdout).not.toContain('\u001b')
    const command = (label: string): string =>
      new RegExp(`${label} +logloom (.*)`).exec(stdout)?.[1] ?? ''
    expect((await cli(command('TO SEE IT'))).stdout).toBe('bad\n')
    await cli(command('TO SKIP PAST IT'))
    expect(await lastError(client)).toMatchObject({ offset: 1, isFinished: true })
    expect((await client.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 2 }])
  })

  it.each(['trim', 'delete'])('the error goes with its record, after a %s', async how => {
    const client = await newClient()
    await stopGroup(client)
    await until(() => broker().broker.group('g')?.lastError !== undefined)
    const admin = client.admin()
    await (how === 'trim' ? admin.deleteRecords('orders', 0, 2) : admin.deleteTopic('orders'))
    await until(() => broker().broker.group('g')?.lastError === undefined)
    expect(await lastError(client)).toBeUndefined()
  })

  it.each(['group', 'queue'] as const)(
    'the dead letters of a %s are found from their source',
    async kind => {
      const client = await newClient()
      await client.producer().send('orders', { key: 'ann', value: 'a' })
      await failAll(client, kind, 'g', 1)
      await until(async () => (await lastError(client)) !== undefined)
      expect(await client.admin().describeFailures('g')).toMatchObject({
        lastError: { kind: 'dead-lettered', message: 'down', isFinished: true },
        deadLetterTopics: ['dlq'],
      })
      const { stdout, stderr } = await cli('dead-letter list orders')
      expect(stdout).not.toContain('ann')
      expect(stderr).toMatch(/^note: orders is not marked as a dead-letter topic.* are in dlq\n$/)
    },
  )
})

it('every broker has the error, also after all have restarted', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const expectEverywhere = async (): Promise<void> => {
    for (const { url } of nodes.running.values()) {
      await using client = await connect(url, { balance: false })
      await until(async () => (await lastError(client)) !== undefined)
      const expected = {
        kind: 'stopped',
        topic: 'orders',
        offset: 1,
        message: secret,
        isFinished: false,
      }
      expect(await lastError(client)).toMatchObject(expected)
    }
  }
  await nodes.startAll()
  await nodes.withClient(stopGroup)
  await expectEverywhere()
  await nodes.stopAll()
  await nodes.startAll()
  await expectEverywhere()
})

it('shows the message only with read on the whole topic, and never to an end user', async () => {
  const broker = await SecureBroker.start()
  onTestFinished(() => broker.close())
  const client = await broker.connect()
  const admin = client.admin()
  await stopGroup(client)
  const group = {
    resource: 'group',
    pattern: 'literal',
    name: 'g',
    operations: ['describe'],
  } as const
  const topic = (operation: 'read' | 'describe') =>
    ({ resource: 'topic', pattern: 'literal', name: 'orders', operations: [operation] }) as const
  const key = { ...topic('read'), readKey: 'ann' }
  const ownWrites = { ...topic('read'), operations: ['write'], key: 'ann' } as const
  const seenWith = async (options: Parameters<typeof admin.mintToken>[0]) =>
    lastError(await broker.connect((await admin.mintToken(options)).token))

  expect(await seenWith({ grants: [group, topic('read')] })).toMatchObject({ message: secret })
  for (const options of [
    { grants: [group, topic('describe')] },
    { grants: [group, topic('describe'), key] },
    { grants: [group, topic('read'), ownWrites] },
    { grants: [group, topic('read')], subject: 'ann' },
  ]) {
    const seen = await seenWith(options)
    expect(seen).toMatchObject({ topic: 'orders', offset: 1 })
    expect(seen).not.toHaveProperty('message')
  }
  expect(await seenWith({ grants: [group] })).toBeUndefined()
  await expect(seenWith({ grants: [topic('read')] })).rejects.toMatchObject({
    code: 'AUTHORIZATION_FAILED',
  })

  const headers = { authorization: `Bearer ${broker.adminToken}` }
  for (const path of ['/metrics', '/health', '/groups/g']) {
    const response = await fetch(httpUrl(broker, path), { headers })
    expect(response.status).toBe(200)
    expect(await response.text()).not.toContain('hunter2')
  }
  expect(broker.logged.join()).not.toContain('hunter2')
})
