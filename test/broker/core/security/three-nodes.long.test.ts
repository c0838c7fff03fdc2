// ACLs and API keys in a three-node cluster: a grant or revocation on one broker applies on all.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { type Client, connect, type NewAclBinding } from '../../../../client/index.ts'
import {
  type NodeName,
  nodeNames,
  ThreeNodes,
} from '../../../support/broker/cluster/three-nodes.ts'
import { type Frame, RawClient } from '../../../support/broker/gateway/raw-client.ts'

const denied = { code: 'AUTHORIZATION_FAILED', retriable: false, principal: 'User:alice' }
const grants = [{ resource: 'topic', pattern: 'literal', name: 'shared', operations: ['read'] }]

let nodes: ThreeNodes
const admins = new Map<NodeName, Client>()
const opened: RawClient[] = []

beforeAll(async () => {
  nodes = await ThreeNodes.prepare()
  await nodes.startAll(() => ({ authentication: 'required', drainMs: 100 }))
  for (const node of nodeNames) {
    const token = readFileSync(join(nodes.data(node), 'admin.token'), 'utf8').trim()
    admins.set(node, await connect(urlOf(node), { token }))
  }
  await admin('n1').createTopic({ topic: 'shared', partitions: 2 })
})

afterEach(async () => {
  for (const raw of opened.splice(0)) raw.ws.terminate()
  await admin('n1').deleteAcls({})
})

afterAll(async () => {
  for (const client of admins.values()) await client.close({ timeoutMs: 0 })
  await nodes.close()
})

const urlOf = (node: NodeName): string => nodes.running.get(node)?.url ?? ''
const admin = (node: NodeName) => (admins.get(node) as Client).admin()

async function authenticate(node: NodeName, token: string): Promise<RawClient> {
  const raw = await RawClient.dial(urlOf(node))
  opened.push(raw)
  await raw.call('hello', { protocol: 1, client: 'three', auth: { token } })
  return raw
}

const rule = (resource: 'topic' | 'group', name: string, operation: 'read' | 'write') =>
  ({ principal: 'User:alice', resource, name, operation }) satisfies NewAclBinding

/** Retries a request until the broker has applied a change made on another broker. */
async function callEventually(
  raw: RawClient,
  op: string,
  fields: Frame,
  code?: string,
): Promise<Frame> {
  for (;;) {
    const reply = await raw.request(op, fields)
    const error = reply['error'] as Frame | undefined
    if (error?.['code'] === code) return error ?? reply
    await new Promise(resolve => setImmediate(resolve))
  }
}

it('a key created on one broker works on all immediately', async () => {
  const { token } = await admin('n1').createToken({ principal: 'User:alice' })
  for (const node of nodeNames) {
    await (await authenticate(node, token)).call('ping')
    const wrong = await RawClient.dial(urlOf(node))
    const auth = { token: `${token.slice(0, -43)}${'x'.repeat(43)}` }
    expect(await wrong.errorOf('hello', { protocol: 1, client: 't', auth })).toMatchObject({
      code: 'AUTHENTICATION_FAILED',
    })
  }
})

it('a permission granted or revoked on one broker applies on the others', async () => {
  const { token } = await admin('n1').createToken({ principal: 'User:alice' })
  const [one, two, three] = [
    await authenticate('n1', token),
    await authenticate('n2', token),
    await authenticate('n3', token),
  ]
  const records = { records: [{ topic: 'shared', value: 'v' }] }
  const subscribe = { topic: 'shared', partition: 0, from: 'end', credit: 1e6 }
  for (const raw of [one, two, three]) {
    expect(await raw.errorOf('publish', records)).toMatchObject(denied)
    expect(await raw.errorOf('subscribe', subscribe)).toMatchObject(denied)
  }
  await admin('n1').createAcls([
    rule('topic', 'shared', 'read'),
    rule('topic', 'shared', 'write'),
    rule('group', 'g', 'read'),
  ])
  await callEventually(two, 'publish', records)
  await callEventually(two, 'subscribe', subscribe)
  const join = { group: 'g', memberId: 'm', topics: ['shared'] }
  await callEventually(three, 'joinGroup', join)
  await callEventually(one, 'publish', records)

  await admin('n3').deleteAcls({ principal: 'User:alice' })
  const ended = await two.untilPushed(all => all.some(({ op }) => op === 'end'))
  expect(ended.find(({ op }) => op === 'end')).toMatchObject({ error: denied })
  const isOut = ({ op, error }: Frame): boolean => op === 'assignment' && error !== undefined
  const reported = await three.untilPushed(all => all.some(isOut))
  expect(reported.find(isOut)).toMatchObject({ group: 'g', memberId: 'm', error: denied })
  for (const raw of [one, two, three]) {
    await callEventually(raw, 'publish', records, 'AUTHORIZATION_FAILED')
    expect(await raw.errorOf('joinGroup', join)).toMatchObject(denied)
  }
})

it('revoking a key closes its connections on all brokers, including those of tokens minted with it', async () => {
  const { token, tokenId } = await admin('n2').createToken({ principal: 'User:alice' })
  const first = await authenticate('n1', token)
  const { token: minted } = await first.call('mintToken', { grants })
  const open = [first]
  for (const node of nodeNames) {
    open.push(await authenticate(node, token))
    // Any broker can verify a token that another has minted.
    open.push(await authenticate(node, String(minted)))
  }
  await admin('n3').revokeToken(tokenId)
  const codes = await Promise.all(open.map(raw => raw.closed))
  expect(codes.map(({ code }) => code)).toEqual(open.map(() => 3005))
  for (const node of nodeNames)
    for (const auth of [{ token }, { token: minted }]) {
      const raw = await RawClient.dial(urlOf(node))
      expect(await raw.errorOf('hello', { protocol: 1, client: 't', auth })).toMatchObject({
        code: 'AUTHENTICATION_FAILED',
      })
    }
})

it('revoking a subject closes its connections on all brokers, and any of them mints a valid token next', async () => {
  const { token: key } = await admin('n2').createToken({ principal: 'User:alice' })
  const backends = await Promise.all(nodeNames.map(node => authenticate(node, key)))
  const mint = async (i: number): Promise<string> =>
    String((await backends[i % 3]?.call('mintToken', { grants, subject: 'ann' }))?.['token'])
  const latenciesMs: number[] = []
  let token = await mint(0)
  for (let i = 0; i < 30; i++) {
    const open = await Promise.all(nodeNames.map(node => authenticate(node, token)))
    const start = performance.now()
    const closed = Promise.all(open.map(raw => raw.closed)).finally(() =>
      latenciesMs.push(performance.now() - start),
    )
    await backends[i % 3]?.call('revokeSubject', { subject: 'ann' })
    token = await mint(i + 1)
    expect((await closed).map(({ code }) => code)).toEqual([3005, 3005, 3005])
  }
  const sorted = latenciesMs.sort((a, b) => a - b).map(ms => ms.toFixed(1))
  console.log(`revokeSubject on three nodes: median ${sorted[15]} ms, maximum ${sorted.at(-1)} ms`)
})

it('a group request retried on another broker is authorized there, and earlier commits remain', async () => {
  const { token } = await admin('n1').createToken({ principal: 'User:alice' })
  const bindings = [rule('topic', 'shared', 'read'), rule('group', 'again', 'read')]
  await admin('n1').createAcls(bindings)
  const one = await authenticate('n1', token)
  const join = { group: 'again', memberId: 'm1', topics: ['shared'] }
  const joined = await callEventually(one, 'joinGroup', join)
  const [place] = (joined['assigned'] as Frame[]).filter(({ partition }) => partition === 0)
  const commit = (sequence: number, offset: number): Frame => ({
    group: 'again',
    memberId: 'm1',
    sequence,
    offsets: [{ topic: 'shared', partition: 0, generation: place?.['generation'], offset }],
  })
  await one.call('commitOffsets', commit(1, 1))
  // The response is lost, so the same request goes to another broker and takes effect once.
  const two = await authenticate('n2', token)
  await callEventually(two, 'commitOffsets', commit(1, 0))
  const committed = async (node: NodeName): Promise<unknown> =>
    (await admin(node).describeGroup('again')).partitions.find(({ partition }) => partition === 0)
      ?.offset
  for (const node of nodeNames) expect(await committed(node)).toBe(1)

  await admin('n3').deleteAcls({ principal: 'User:alice' })
  const three = await authenticate('n3', token)
  for (const raw of [one, two, three]) {
    // Until the broker learns of the revocation, this has no effect because the sequence number is used.
    await callEventually(raw, 'commitOffsets', commit(1, 0), 'AUTHORIZATION_FAILED')
    expect(await raw.errorOf('commitOffsets', commit(2, 0))).toMatchObject(denied)
    expect(await raw.errorOf('joinGroup', join)).toMatchObject(denied)
  }
  for (const node of nodeNames) expect(await committed(node)).toBe(1)
  const isOut = ({ op, error }: Frame): boolean => op === 'assignment' && error !== undefined
  await one.untilPushed(all => all.some(isOut))
  while ((await admin('n2').describeGroup('again')).members.length > 0);

  // The permission is restored but the member was removed. Its retries have no effect on any broker, and a new member
  // resumes from the committed offset.
  await admin('n2').createAcls(bindings)
  for (const raw of [one, two, three])
    await callEventually(raw, 'commitOffsets', commit(2, 0), 'UNKNOWN_MEMBER')
  const heir = await callEventually(three, 'joinGroup', { ...join, memberId: 'm2' })
  expect(heir['assigned']).toContainEqual(
    expect.objectContaining({ topic: 'shared', partition: 0, offset: 1 }),
  )
})

it('a consumer whose permission is revoked fails on any broker, and can restart on another', async () => {
  const { token } = await admin('n1').createToken({ principal: 'User:alice' })
  const bindings = [
    rule('topic', 'shared', 'read'),
    rule('topic', 'shared', 'write'),
    rule('group', 'sdk', 'read'),
  ]
  const urls = nodeNames.map(urlOf)
  for (const [i, node] of nodeNames.entries()) {
    await admin(node).createAcls(bindings)
    const client = await connect([...urls.slice(i), ...urls.slice(0, i)], { token })
    try {
      const sent = await eventually(() =>
        client.producer({ lingerMs: 0 }).send('shared', { key: 'k', value: node }),
      )
      const consumer = client.consumer({
        groupId: 'sdk',
        topics: 'shared',
        autoOffsetReset: 'earliest',
      })
      const seen: string[] = []
      const running = consumer.run(async ({ offset, partition, value }) => {
        seen.push(String(value))
        if (partition !== sent.partition || offset !== sent.offset) return
        await admin(nodeNames[(i + 1) % 3] as NodeName).deleteAcls({ principal: 'User:alice' })
      })
      await expect(running).rejects.toMatchObject({ code: 'AUTHORIZATION_FAILED' })
      expect(seen).toContain(node)
    } finally {
      await client.close({ timeoutMs: 0 })
    }
  }
})

it('an unauthenticated connection is not notified of broker changes', async () => {
  const { token } = await admin('n1').createToken({ principal: 'User:alice' })
  const known = await authenticate('n1', token)
  const unauthenticated = await RawClient.dial(urlOf('n1'))
  opened.push(unauthenticated)
  await nodes.stop('n3')
  while (!known.pushes.some(({ op }) => op === 'brokers'))
    await new Promise(resolve => setImmediate(resolve))
  // Any earlier push has arrived by now, because the response uses the same socket.
  await unauthenticated.call('hello', { protocol: 1, client: 'late', auth: { token } })
  expect(unauthenticated.pushes).toEqual([])
})

/** Retries until the broker has applied a change made on another broker. */
async function eventually<T>(work: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if ((error as { code?: string }).code !== 'AUTHORIZATION_FAILED') throw error
    }
  }
}
