// `logloom.deletion.protection`, for each kind of topic through each protocol.
//
// Areas: broker/core/state, broker/kafka, broker/gateway

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { dropRestore, restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { type Admin, type Client, connect, type LogloomError } from '../../../client/index.ts'
import { deletionProtectionKey as key } from '../../../wire/deletion-protection.ts'
import { alterConfigs } from '../../../wire/kafka/messages/configs.ts'
import { deleteTopics } from '../../../wire/kafka/messages/topics.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { requestOnce, withSide } from '../../support/broker/kafka/side-of.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { query } from '../applications/sql/server.ts'

const config = { [key]: 'true' }
let broker: RunningBroker
let client: Client
let admin: Admin

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, sql: true })
  client = await connect(broker.url)
  admin = client.admin()
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

const exists = async (name: string): Promise<boolean> =>
  (await admin.listTopics()).some(({ topic }) => topic === name)

const kinds: Readonly<Record<string, (name: string) => Promise<unknown>>> = {
  topic: name => admin.createTopic(name, { config }),
  table: name => admin.createTable(name, { config }),
  queue: async name => {
    await client.jobs(name).add({})
    await admin.alterTopic(name, config)
  },
}

type Failure = { readonly code: unknown; readonly message: unknown } | undefined

/** Each deletes a topic, and returns the failure in its protocol's terms. */
const protocols: Readonly<Record<string, [code: unknown, (name: string) => Promise<Failure>]>> = {
  sdk: [
    'TOPIC_PROTECTED',
    name =>
      admin.deleteTopic(name).then(
        () => undefined,
        ({ code, message }: LogloomError) => ({ code, message }),
      ),
  ],
  http: [
    409,
    async name => {
      const response = await fetch(httpUrl(broker, `/topics/${name}`), { method: 'DELETE' })
      const { error } = (await response.json()) as { error?: { message: string } }
      return error && { code: response.status, message: error.message }
    },
  ],
  kafka: [
    kafkaError.policyViolation,
    name =>
      withSide(broker.url, async side => {
        const request = { names: [name], timeoutMs: 1000 }
        const [result] = (await requestOnce(side, deleteTopics, request, 5)).topics
        return result?.errorCode === 0
          ? undefined
          : { code: result?.errorCode, message: result?.errorMessage }
      }),
  ],
  sql: [
    'TOPIC_PROTECTED',
    async name => {
      const { error } = await query(broker, `drop table if exists ${name}`)
      return error && { code: error.code, message: error.message }
    },
  ],
}

describe.each(Object.entries(protocols))('through %s', (protocol, [code, remove]) => {
  it.each(Object.entries(kinds))('a protected %s stays until it is unset', async (kind, create) => {
    const name = `${protocol}_${kind}`
    await create(name)
    const remedy = `logloom topic alter ${name} --unset ${key}`
    expect(await remove(name)).toEqual({ code, message: expect.stringContaining(remedy) })
    expect(await exists(name)).toBe(true)
    await admin.alterTopic(name, {}, { unset: [key] })
    expect(await remove(name)).toBeUndefined()
    expect(await exists(name)).toBe(false)
  })
})

it('never accepts both a protection and a concurrent deletion', async () => {
  const other = await connect(broker.url)
  onTestFinished(() => other.close())
  for (let round = 0; round < 20; round++) {
    const name = `race-${round}`
    await admin.createTopic(name)
    const [protecting, deleting] = await Promise.allSettled([
      admin.alterTopic(name, config),
      other.admin().deleteTopic(name),
    ])
    expect(protecting.status).not.toBe(deleting.status)
    expect(await exists(name)).toBe(protecting.status === 'fulfilled')
  }
})

it("survives Kafka's AlterConfigs, which resets the settings that it omits", async () => {
  await admin.createTopic('replaced', { config: { ...config, 'retention.ms': '-1' } })
  const resources = [{ resourceType: 2, resourceName: 'replaced', configs: [] }]
  await withSide(broker.url, side => requestOnce(side, alterConfigs, { resources }, 2))
  expect((await admin.describeTopic('replaced')).config).toEqual(config)
})

it('is off with false, and rejects other values and streams', async () => {
  await admin.createTopic('off', { config: { [key]: 'FALSE' } })
  await expect(admin.alterTopic('off', { [key]: 'yes' })).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
  })
  await admin.deleteTopic('off')
  await client.stream('reply').create()
  await expect(admin.alterTopic('/reply', config)).rejects.toMatchObject({
    code: 'INVALID_TOPIC_NAME',
  })
})

it('can be removed only with alterConfigs', async () => {
  const secure = await SecureBroker.start()
  onTestFinished(() => secure.close())
  const root = (await secure.connect()).admin()
  await root.createTopic('orders', { config })
  const grant = { principal: 'User:ann', resource: 'topic', name: 'orders' } as const
  await root.createAcls([{ ...grant, operation: 'delete' }])
  const ann = (
    await secure.connect((await root.createToken({ principal: 'User:ann' })).token)
  ).admin()
  const denied = { code: 'AUTHORIZATION_FAILED' }
  await expect(ann.alterTopic('orders', {}, { unset: [key] })).rejects.toMatchObject(denied)
  const off = { [key]: 'false' }
  await expect(ann.alterTopic('orders', off)).rejects.toMatchObject(denied)
  await expect(ann.deleteTopic('orders')).rejects.toMatchObject({ code: 'TOPIC_PROTECTED' })
  await root.createAcls([{ ...grant, operation: 'alterConfigs' }])
  await ann.alterTopic('orders', off)
  expect((await ann.deleteTopic('orders')).topic).toBe('orders')
})

it('is restored from a snapshot, but does not keep an unfinished restore from being dropped', async () => {
  const path = join(temporaryDirectory(), 'protected.snapshot')
  await admin.createTable('large', { config })
  for (let n = 0; n < 10; n++) await client.table('large').put(`k${n}`, 'x'.repeat(250_000))
  await connected(broker.url, from => createSnapshot(from, path))
  const restoreInto = async (settings: { readonly tablesBytesMax?: number }) => {
    const target = await startBroker({ loglet: 'memory', port: 0, ...settings })
    onTestFinished(() => target.close())
    return { url: target.url, done: connected(target.url, to => restoreSnapshot(to, path)) }
  }
  const small = await restoreInto({ tablesBytesMax: 2 << 20 })
  await expect(small.done).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' })
  expect(await connected(small.url, to => dropRestore(to, path))).toBeGreaterThan(0)

  const large = await restoreInto({})
  await large.done
  await expect(
    connected(large.url, to => to.call('deleteTopic', { topic: 'large' })),
  ).rejects.toMatchObject({ code: 'TOPIC_PROTECTED' })
})
