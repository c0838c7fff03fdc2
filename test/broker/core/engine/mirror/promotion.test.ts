// Drills and promotions, with real brokers on an S3 mock.

import { beforeEach, expect, it } from 'vitest'
import { connect, type ReadGap } from '../../../../../client/index.ts'
import { metadata } from '../../../../../wire/kafka/messages/cluster.ts'
import {
  copyPrefix,
  readAll,
  send,
  storageBrokers,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import { withSide } from '../../../../support/broker/kafka/side-of.ts'
import { mirrored, untilMirrored } from '../../../../support/broker/start/mirrored.ts'
import { shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

beforeEach(shortenDeletionGrace)

function kafkaClusterId({ url }: { readonly url: string }): Promise<unknown> {
  return withSide(url, async side => (await side.prepare(metadata, { topics: [] }, 9)).clusterId)
}

it('a drill reads the mirror with GET requests, and the primary continues', async () => {
  const { primary, s3, start } = await mirrored('both', {}, broker => send(broker, 'a'))
  s3.requests.length = 0
  const drill = await start({ readOnly: true })
  expect(await readAll(drill)).toEqual(['a'])
  expect(await drill.broker.verifyLog()).toMatchObject({ ok: true })
  expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  await send(primary, 'b')
  expect(primary.broker.health()).toMatchObject({ status: 'ok', problems: [] })
})

it('a start on a mirror needs promote, and promote needs a mirror', async () => {
  const { primary, s3, spec, start } = await mirrored('primary')
  await (await start({ storage: spec('plain') })).close()
  s3.requests.length = 0
  const rejected = (message: string) => ({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining(message),
  })
  await expect(start()).rejects.toMatchObject(rejected('is the mirror of another log'))
  const promote = true
  await expect(start({ promote, storage: spec('typo') })).rejects.toMatchObject(
    rejected('holds no log'),
  )
  await expect(start({ promote, storage: spec('plain') })).rejects.toMatchObject(
    rejected('no mirror'),
  )
  await expect(start({ promote, storage: '' })).rejects.toMatchObject(rejected('needs storage'))
  await expect(start({ promote, readOnly: true })).rejects.toMatchObject(rejected('readOnly'))
  expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  await primary.close()
  await expect(start({ promote, data: primary.data })).rejects.toMatchObject(
    rejected('a log of its own'),
  )
})

it('with acks=both, a running primary acknowledges nothing after the promotion', async () => {
  const { primary, start, warnings } = await mirrored('both')
  await send(primary, 'a')
  const clusterId = await kafkaClusterId(primary)
  const promoted = await start({ promote: true })
  expect(warnings.join()).toMatch(
    /promoted the mirror: .* written at 20.*no acknowledged write is lost/,
  )
  const create = { topic: 'late', partitions: 1, config: {}, ifNotExists: false }
  await expect(primary.broker.propose({ type: 'createTopic', ...create })).rejects.toMatchObject({
    code: 'OUTCOME_UNKNOWN',
  })
  expect(primary.fatal).toMatchObject([{ code: 'NODE_FENCED' }])
  await send(promoted, 'b')
  expect(await readAll(promoted)).toEqual(['a', 'b'])
  expect(await kafkaClusterId(promoted)).toBe(clusterId)
  expect(promoted.broker.health()).toMatchObject({ status: 'ok' })
  expect(await promoted.broker.verifyLog()).toMatchObject({ ok: true })
})

it('clients that were ahead get a gap and continue, and the old primary stays fenced', async () => {
  const { primary, setDown, start, startLocal, warnings } = await mirrored('primary')
  const client = await connect(primary.url)
  const producer = client.producer()
  await producer.send('t', { value: 'kept' })
  await untilMirrored(primary)
  await primary.broker.changeMirror({ action: 'pause' })
  const { id = '' } = primary.broker.describeMirror() ?? {}
  const lost = await producer.send('t', { value: 'lost' })
  const lostTopic = await client.admin().createTopic('lost')
  const gaps: ReadGap[] = []
  const reader = client.read('t', { from: 'beginning', onGap: gap => void gaps.push(gap) })
  const records = reader[Symbol.asyncIterator]()
  const next = async (): Promise<unknown> => (await records.next()).value?.value
  expect([await next(), await next()]).toEqual(['kept', 'lost'])
  await primary.close()
  const promoted = await start({ promote: true, port: primary.port })
  expect(warnings.join()).toContain('later writes are lost')
  const later = await producer.send('t', { value: 'later' })
  expect(later.offset).toBe(lost.offset + 2 ** 32)
  expect(await next()).toBe('later')
  expect(gaps).toMatchObject([{ type: 'lost', offset: lost.offset + 1, next: later.offset }])
  expect((await client.admin().createTopic('new')).topicId).toBeGreaterThan(lostTopic.topicId)
  await client.close()
  expect(await readAll(promoted)).toEqual(['kept', 'later'])

  const fenced = { code: 'NODE_FENCED', hint: expect.stringContaining(`--remove-mirror ${id}`) }
  await expect(startLocal({ data: primary.data })).rejects.toMatchObject(fenced)
  setDown(true)
  await expect(startLocal({ data: primary.data })).rejects.toMatchObject(fenced)
  setDown(false)
  expect(await readAll(await startLocal({ data: primary.data, removeMirror: id }))).toEqual([
    'kept',
    'lost',
  ])
})

it('an incomplete mirror is rejected before its primary is fenced', async () => {
  const { primary, s3, start } = await mirrored('both', {}, broker => send(broker, 'a'))
  const key = [...s3.objects.keys()].find(each => /^log\/000000-.*\/b\//.test(each)) as string
  const block = s3.objects.get(key) as Buffer
  s3.objects.delete(key)
  await expect(start({ promote: true })).rejects.toMatchObject({ code: 'LOG_LOST' })
  s3.objects.set(key, block)
  await send(primary, 'b')
  expect(primary.fatal).toEqual([])
})

it('a mirror whose first copy has not finished cannot be started', async () => {
  const { s3, spec, start } = await storageBrokers()
  const primary = await start({ storage: '' })
  s3.before = ({ key }) => (key.includes('checkpoint-') ? 'silence' : undefined)
  await primary.broker.changeMirror({ action: 'start', spec: spec() })
  await until(() => primary.broker.describeMirror()?.state === 'seeding')
  for (const options of [{ promote: true }, { readOnly: true }])
    await expect(start(options)).rejects.toMatchObject({
      code: 'LOG_LOST',
      message: expect.stringContaining('has not finished'),
    })
  expect(primary.broker.health().problems).toEqual([
    expect.stringContaining('cannot be promoted yet'),
  ])
})

it('a copy of the mirror is promoted without fencing the primary', async () => {
  const setup = await mirrored('both', {}, broker => send(broker, 'a'))
  copyPrefix(setup, 'copy')
  const copy = await setup.start({ storage: setup.spec('copy'), promote: true })
  await Promise.all([send(copy, 'copy'), send(setup.primary, 'original')])
  expect(await readAll(copy)).toEqual(['a', 'copy'])
  expect(await readAll(await setup.start({ readOnly: true }))).toEqual(['a', 'original'])
})

it('a promotion through another address of the bucket fences the primary', async () => {
  const { primary, spec, start } = await mirrored('primary', {}, broker => send(broker, 'a'))
  const promoted = await start({ storage: spec().replace('127.0.0.1', 'localhost'), promote: true })
  const create = { topic: 'late', partitions: 1, config: {}, ifNotExists: false }
  await primary.broker.propose({ type: 'createTopic', ...create })
  await until(() => primary.fatal.length > 0)
  expect(primary.fatal).toMatchObject([{ code: 'NODE_FENCED' }])
  expect(await readAll(promoted)).toEqual(['a'])
})
