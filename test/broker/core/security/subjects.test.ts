// Each subject of a minter is a user of its own: in quotas, listings, and everything that has an owner.

import { describe, expect, it } from 'vitest'
import {
  producersPerOwnerMax,
  producersPerSubjectMax,
} from '../../../../broker/core/state/producers/producers.ts'
import { subjectOwner } from '../../../../broker/core/state/producers/subject-owner.ts'
import { tableLimits } from '../../../../wire/tables.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import {
  application,
  chat,
  denied,
  rejected,
} from '../../../support/broker/core/security/end-users.ts'
import { rawBatch } from '../../../support/broker/gateway/raw-client.ts'

const grants = [chat()]
const overQuota = { code: 'QUOTA_EXCEEDED' }

describe('quotas', () => {
  it('give each subject the default, and leave the minter its own connections', async () => {
    const { admin, broker, dial, key, mint, tokenOf } = await application()
    await admin.setQuota('User:*', { connections: 2 })
    for (const subject of ['ann', 'ann', 'bob', 'cy']) await dial(await mint(subject))
    await expect(dial(await mint('ann'))).rejects.toMatchObject({
      ...overQuota,
      message: expect.stringContaining('subject ann of User:app is limited to 2 connections'),
    })
    await dial(key)
    const other = (await broker.connect(await tokenOf('other'))).admin()
    await dial((await other.mintToken({ subject: 'ann', grants })).token)
  })

  it("limit the sum of a minter's subjects to its own quota", async () => {
    const { admin, dial, key, mint } = await application()
    await admin.setQuota('User:app', { connections: 2 })
    const ann = await dial(await mint('ann'))
    await dial(await mint('bob'))
    const token = await mint('cy')
    await expect(dial(token)).rejects.toMatchObject({ ...overQuota, principal: 'User:app' })
    await dial(key)
    await ann.close()
    await expect.poll(() => dial(token)).toBeDefined()
  })
})

it('names a subject in the connection list and the log, but in no metric', async () => {
  const { admin, broker, dial, login, mint } = await application()
  const ann = await dial(await mint('ann-the-user'))
  await login(await mint('bob'))
  const { connections } = await admin.listConnections()
  expect(connections.filter(each => 'subject' in each)).toMatchObject([
    { principal: 'User:app', subject: 'ann-the-user' },
    { principal: 'User:app', subject: 'bob' },
  ])
  expect(await ann.errorOf('deleteTopic', { topic: 't' })).toMatchObject(denied)
  expect(broker.logged.join()).toContain('"tokenSubject":"ann-the-user"')
  const headers = { authorization: `Bearer ${broker.adminToken}` }
  const metrics = await (await fetch(`${broker.httpUrl}/metrics`, { headers })).text()
  expect(metrics).not.toContain('ann-the-user')
})

describe('minting', () => {
  it('passes the subject on to a token that is minted from the token', async () => {
    const { admin, dial, mint } = await application()
    const ann = await dial(await mint('ann'))
    for (const fields of [{}, { subject: 'ann' }])
      await dial(String((await ann.call('mintToken', { grants, ...fields }))['token']))
    const { connections } = await admin.listConnections()
    expect(connections.filter(({ subject }) => subject === 'ann')).toHaveLength(3)
  })

  it('does not let a scoped token choose a subject', async () => {
    const { backend, dial, mint } = await application()
    for (const token of [await mint('ann'), (await backend.mintToken({ grants })).token]) {
      const raw = await dial(token)
      expect(await raw.errorOf('mintToken', { grants, subject: 'bob' })).toMatchObject(denied)
    }
  })

  it.each([[''], ['a\nb'], ['s'.repeat(201)], [7], [null], [undefined]])(
    'rejects the subject %j',
    async subject => {
      const { backend } = await application()
      await expect(backend.mintToken({ grants, subject: subject as string })).rejects.toMatchObject(
        {
          code: 'INVALID_REQUEST',
          details: { field: 'subject' },
        },
      )
    },
  )

  it('signs the version of a token', async () => {
    const { backend, dial, mint } = await application()
    await expect(dial((await mint('ann')).replace(/\.2$/, ''))).rejects.toMatchObject(rejected)
    const { token } = await backend.mintToken({ grants })
    await expect(dial(`${token}.2`)).rejects.toMatchObject(rejected)
  })
})

describe('a subject', () => {
  it('cannot change on an open connection', async () => {
    const { backend, dial, key, mint } = await application()
    const ann = await dial(await mint('ann'))
    for (const token of [await mint('bob'), (await backend.mintToken({ grants })).token, key])
      expect(await ann.errorOf('authenticate', { auth: { token } })).toMatchObject(rejected)
    await ann.call('authenticate', { auth: { token: await mint('ann') } })
  })

  it("cannot use or fence another's producer, but keeps its own with a new token", async () => {
    const { dial, mint } = await application()
    const [ann, bob] = [await dial(await mint('ann')), await dial(await mint('bob'))]
    const own = await ann.call('initProducer', { transactionalId: 'tab' })
    const producerId = Number(own['producerId'])
    const other = await bob.call('initProducer', { transactionalId: 'tab' })
    expect(other['producerId']).not.toBe(producerId)
    const produce = { topic: 't', partition: 0, batch: rawBatch([{ value: 'v' }], { producerId }) }
    const unknown = { code: 'UNKNOWN_PRODUCER' }
    expect(await bob.errorOf('produce', produce)).toMatchObject(unknown)
    expect(await bob.errorOf('initProducer', { producerId, producerEpoch: 0 })).toMatchObject(
      unknown,
    )
    await (await dial(await mint('ann'))).call('produce', produce)
  })

  it("cannot renew or end another's lease", async () => {
    const { dial, mint } = await application()
    const [ann, bob] = [await dial(await mint('ann')), await dial(await mint('bob'))]
    const { lease } = await ann.call('grantLease', { ttlMs: 60_000 })
    for (const op of ['renewLease', 'endLease']) {
      expect(await bob.errorOf(op, { lease })).toMatchObject(denied)
      await ann.call(op, { lease })
    }
  })

  it('has one limit of leases for all its tokens', async () => {
    const { dial, mint } = await application()
    const lease = { ttlMs: 60_000 }
    const ann = await dial(await mint('ann'))
    const count = tableLimits.leasesPerScopedTokenMax
    await Promise.all(Array.from({ length: count }, () => ann.call('grantLease', lease)))
    const again = await dial(await mint('ann', [chat('other')]))
    expect(await again.errorOf('grantLease', lease)).toMatchObject({ code: 'LIMIT_EXCEEDED' })
    await (await dial(await mint('bob'))).call('grantLease', lease)
  })

  it('has its own idempotency keys', async () => {
    const { broker, mint } = await application()
    const replays: unknown[] = []
    for (const subject of ['ann', 'bob', 'ann']) {
      const { headers } = await fetch(`${broker.httpUrl}/topics/t/records`, {
        method: 'POST',
        headers: { authorization: `Bearer ${await mint(subject)}`, 'idempotency-key': 'k' },
        body: '{"value":1}',
      })
      replays.push(headers.get('idempotency-replayed'))
    }
    expect(replays).toEqual([null, null, 'true'])
  })

  it('cannot add a repeating job, which would outlive its revocation', async () => {
    const { broker, key, mint } = await application()
    await (await broker.connect(key)).jobs('work').add(0)
    const jobs = (await broker.connect(await mint('ann', [chat('work')]))).jobs('work')
    await jobs.add(1)
    await expect(jobs.repeat('tick', 1, { everyMs: 1000 })).rejects.toMatchObject(denied)
  })
})

describe('the producers of subjects', () => {
  const init = (subject: string, transactionalId?: string) =>
    ({
      type: 'initProducer',
      owner: subjectOwner('Page:app', subject.padEnd(43, '-')),
      ...(transactionalId === undefined ? {} : { transactionalId }),
    }) as const

  it('are limited for each, so that one cannot evict those of the others', () => {
    const log = new ManualMachine()
    log.propose(init('bob'))
    log.propose(...Array.from({ length: 1000 }, () => init('ann')))
    expect(log.machine.producers.get(1)).toBeDefined()
    expect([...log.machine.producers.all()]).toHaveLength(1 + producersPerSubjectMax)
    for (let i = 0; i < producersPerSubjectMax; i++) log.propose(init('ann', `${i}`))
    expect(log.propose(init('ann', 'more'))).toMatchObject({ code: 'LIMIT_EXCEEDED' })
    expect(log.propose(init('bob', 'more'))).toMatchObject({ ok: true })
  })

  it('are limited together like those of one principal', () => {
    const log = new ManualMachine()
    for (let from = 0; from < 2 * producersPerOwnerMax; from += 1000)
      log.propose(...Array.from({ length: 1000 }, (_, i) => init(`${from + i}`)))
    expect([...log.machine.producers.all()]).toHaveLength(producersPerOwnerMax)
  })
})
