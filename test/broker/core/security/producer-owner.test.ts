// A producer belongs to the principal that created it. Producer IDs are easy to guess, so without this check another
// client could fence the owner, consume its sequence numbers so that its writes are dropped as duplicates, or read its
// decisions.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { NewAclBinding } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { type Frame, RawClient, rawBatch } from '../../../support/broker/gateway/raw-client.ts'

let broker: SecureBroker
let admin: RawClient
let alice: RawClient
let mallory: RawClient
let aliceKey = ''
const opened: RawClient[] = []

beforeAll(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await authenticate(broker.adminToken)
  for (const topic of ['hers', 'theirs', 'mine']) await admin.call('createTopic', { topic })
  const write = (client: string, name: string): NewAclBinding => ({
    principal: `User:${client}`,
    resource: 'topic',
    name,
    operation: 'write',
  })
  await admin.call('createAcls', {
    bindings: [
      write('alice', 'hers'),
      write('alice', 'theirs'),
      write('mallory', 'theirs'),
      write('mallory', 'mine'),
    ],
  })
  const helper = (await broker.connect()).admin()
  aliceKey = (await helper.createToken({ principal: 'User:alice' })).token
  alice = await authenticate(aliceKey)
  mallory = await authenticate((await helper.createToken({ principal: 'User:mallory' })).token)
})

afterAll(async () => {
  for (const raw of opened) raw.ws.terminate()
  await broker.close()
})

async function authenticate(token: string): Promise<RawClient> {
  const raw = await RawClient.dial(broker.url)
  opened.push(raw)
  await raw.call('hello', { protocol: 1, client: 'owner', auth: { token } })
  return raw
}

async function initialized(client: RawClient, fields: Frame = {}): Promise<Identity> {
  const { producerId, producerEpoch } = await client.call('initProducer', fields)
  return { producerId: Number(producerId), producerEpoch: Number(producerEpoch) }
}

interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
}

const publishing = (
  topic: string,
  { producerId, producerEpoch }: Identity,
  sequence = 0,
): Frame => ({
  records: [{ topic, value: 'v' }],
  producer: { id: producerId, epoch: producerEpoch, sequence },
})

const batchOf = (
  topic: string,
  { producerId, producerEpoch }: Identity,
  baseSequence = 0,
): Frame => ({
  topic,
  partition: 0,
  batch: rawBatch([{ value: 'v' }], { producerId, producerEpoch, baseSequence }),
})

const unknown = { code: 'UNKNOWN_PRODUCER' }

describe("another principal's producer", () => {
  it.each([
    ['a plain one', {}],
    ['one with a transactional id', { transactionalId: 'tx' }],
  ])('cannot be fenced by ID: %s', async (_, fields) => {
    const hers = await initialized(alice, fields)
    const request: Frame = { ...hers }
    expect(await mallory.errorOf('initProducer', request)).toMatchObject(unknown)
    expect(
      await mallory.errorOf('initProducer', { ...request, transactionalId: 'own' }),
    ).toMatchObject(unknown)
    const later = { ...hers, producerEpoch: hers.producerEpoch + 1 }
    expect(await mallory.errorOf('publish', publishing('mine', later))).toMatchObject(unknown)
    expect(await mallory.errorOf('produce', batchOf('mine', later))).toMatchObject(unknown)
    await alice.call('publish', publishing('hers', hers))
    await alice.call('produce', batchOf('hers', hers))
  })

  it("keeps its sequence, so its owner's writes are not treated as duplicates", async () => {
    const hers = await initialized(alice)
    expect(await mallory.errorOf('publish', publishing('mine', hers))).toMatchObject(unknown)
    expect(await mallory.errorOf('produce', batchOf('theirs', hers))).toMatchObject(unknown)
    const before = await admin.call('listOffsets', { topic: 'theirs', at: 'end' })
    await alice.call('publish', publishing('theirs', hers))
    const reply = await alice.call('produce', batchOf('theirs', hers))
    expect(reply['duplicate']).toBeUndefined()
    const after = await admin.call('listOffsets', { topic: 'theirs', at: 'end' })
    const end = ({ offsets }: Frame): number => (offsets as { offset: number }[])[0]?.offset ?? 0
    expect(end(after) - end(before)).toBe(2)
  })

  it('does not reveal its decisions', async () => {
    const ours = await initialized(admin)
    const producer = { id: ours.producerId, epoch: ours.producerEpoch, sequence: 0 }
    await admin.call('deleteAcls', { filter: { principal: 'User:nobody' }, producer })
    expect(
      await mallory.errorOf('publish', { records: [{ topic: 'mine', value: '' }], producer }),
    ).toMatchObject(unknown)
  })

  it('is indistinguishable from one that was never allocated', async () => {
    const { producerId, producerEpoch } = await initialized(alice)
    const response = async (id: number): Promise<unknown> => {
      const { message, ...rest } = await mallory.errorOf('initProducer', {
        producerId: id,
        producerEpoch,
      })
      return { ...rest, message: message.replaceAll(String(id), 'N'), producerId: 'N' }
    }
    expect(await response(producerId)).toEqual(await response(producerId + 1_000_000))
  })
})

describe('a browser app with a scoped token', () => {
  it("cannot use its principal's producers, by ID or transactional ID", async () => {
    const grants = [
      { resource: 'topic', pattern: 'literal', name: 'theirs', operations: ['write'] },
    ]
    const { token } = await alice.call('mintToken', { grants })
    const page = await authenticate(String(token))
    const hers = await initialized(alice, { transactionalId: 'server' })
    const own = await initialized(page, { transactionalId: 'server' })
    expect(own.producerId).not.toBe(hers.producerId)
    expect(
      await page.errorOf('initProducer', { producerId: hers.producerId, producerEpoch: 0 }),
    ).toMatchObject(unknown)
    expect(await page.errorOf('publish', publishing('theirs', hers))).toMatchObject(unknown)
    await page.call('publish', publishing('theirs', own))
    await alice.call('publish', publishing('hers', hers))
    const next = await authenticate(String((await alice.call('mintToken', { grants }))['token']))
    await next.call('publish', publishing('theirs', own, 1))
  })
})

describe('the owner', () => {
  it('can use and fence its producer from another connection', async () => {
    const first = await initialized(alice)
    await alice.call('publish', publishing('hers', first))
    const again = await authenticate(aliceKey)
    await again.call('publish', publishing('hers', first, 1))
    const second = await initialized(again, {
      producerId: first.producerId,
      producerEpoch: first.producerEpoch,
    })
    expect(second).toMatchObject({ producerId: first.producerId, producerEpoch: 1 })
    expect(await alice.errorOf('publish', publishing('hers', first, 2))).toMatchObject({
      code: 'PRODUCER_FENCED',
    })
  })
})
