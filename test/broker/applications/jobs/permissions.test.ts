// Jobs under ACLs and quotas. test/broker/core/security/ has the permissions of each operation.

import { afterEach, beforeEach, expect, it } from 'vitest'
import type { AclBinding, Client } from '../../../../client/index.ts'
import { expectCounts, listed, quiet } from '../../../support/broker/applications/jobs/helpers.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { until } from '../../../support/until.ts'

const denied = { code: 'AUTHORIZATION_FAILED' }
let broker: SecureBroker
let admin: Client

beforeEach(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await broker.connect()
  await admin.jobs('work').add('first')
  await admin
    .admin()
    .createTopic('work.failed', { partitions: 1, config: { 'logloom.jobs': 'failed' } })
})

afterEach(() => broker.close())

type Permission = readonly [resource: 'topic' | 'group', name: string, operation: 'read' | 'write']

const bindingOf = (user: string, [resource, name, operation]: Permission): AclBinding => ({
  principal: `User:${user}`,
  permission: 'allow',
  pattern: 'literal',
  resource,
  name,
  operation,
})

async function clientOf(user: string, ...permissions: Permission[]): Promise<Client> {
  await admin.admin().createAcls(permissions.map(each => bindingOf(user, each)))
  return broker.connect((await admin.admin().createToken({ principal: `User:${user}` })).token)
}

it('lets each role do what docs/develop/jobs.md says, and no more', async () => {
  const producer = (await clientOf('app', ['topic', 'work', 'write'])).jobs<string>('work')
  const reader = (await clientOf('reader', ['topic', 'work', 'read'])).jobs<string>('work')
  const consuming: Permission[] = [
    ['topic', 'work', 'read'],
    ['group', 'work.workers', 'read'],
  ]
  const worker = (
    await clientOf('worker', ...consuming, ['topic', 'work.failed', 'write'])
  ).jobs<string>('work')
  const incomplete = (await clientOf('incomplete', ...consuming)).jobs('work')
  await producer.add('bad', { id: 'a' })
  await producer.add('good', { id: 'b', delayMs: 1 })
  await expect(incomplete.work(() => {})).rejects.toThrow('may not write topic work.failed')
  void worker.work(job => (job.value === 'bad' ? job.reject('no') : job.progress(1)), quiet)
  await reader.result('b')
  await expectCounts(reader, { failed: 1 })
  const attempts = [
    () => producer.get('a'),
    () => listed(producer, 'scheduled'),
    () => producer.retry('all'),
    () => producer.pause(),
    () => reader.add('x', { delayMs: 1 }),
    () => reader.cancel('a'),
    () => listed(reader, 'failed'),
    () => worker.discard('all'),
  ]
  for (const attempt of attempts) await expect(attempt()).rejects.toMatchObject(denied)
  const other = await clientOf('other', ['topic', 'other', 'write'])
  await expect(other.jobs('other').add(1)).rejects.toThrow('may not create topic other')
  expect(await other.admin().listJobQueues()).toEqual([])
})

it('skips a repeating job while its owner may not write', async () => {
  const permission: Permission = ['topic', 'work', 'write']
  await (await clientOf('app', permission)).jobs('work').repeat('tick', 1, { everyMs: 10 })
  const jobs = admin.jobs('work')
  const waiting = async (): Promise<number> => (await jobs.counts()).waiting
  await until(async () => (await waiting()) > 2)
  await admin.admin().deleteAcls(bindingOf('app', permission))
  await until(() => broker.logged.some(line => /was skipped.*"owner":"User:app"/.test(line)))
  const before = await waiting()
  const [first] = await listed(jobs, 'scheduled')
  expect(first).toMatchObject({ id: 'tick', denied: true })
  await until(
    async () => ((await listed(jobs, 'scheduled'))[0]?.time ?? 0) > (first?.time ?? 0) + 50,
  )
  expect(await waiting()).toBe(before)
  await admin.admin().createAcls([bindingOf('app', permission)])
  await until(async () => (await waiting()) > before)
})

it('postpones a repeating job to the produce quota of its owner', async () => {
  const app = await clientOf('app', ['topic', 'work', 'write'])
  await app.jobs('work').repeat('tick', 'x'.repeat(50_000), { everyMs: 10 })
  await app.close()
  await admin.admin().setQuota('User:app', { producerByteRate: 1000 })
  const jobs = admin.jobs('work')
  await until(async () => ((await listed(jobs, 'scheduled'))[0]?.time ?? 0) > Date.now() + 10_000)
  await jobs.add(1, { delayMs: 1 })
  await until(async () => (await jobs.counts()).scheduled === 1)
})
