// Which prefixes a mirror may use, and how the prefix that a log has left is retired.
//
// Areas: loglets/mirror, broker/start

import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { expect, it } from 'vitest'
import type { RunningBroker } from '../../../../../broker/index.ts'
import { blockKey, removedKey, trimPrefix } from '../../../../../loglets/block/keys.ts'
import type { LogloomError } from '../../../../../wire/errors.ts'
import { freePorts } from '../../../../harness/free-port.ts'
import {
  clusterSecret,
  readAll,
  type StorageBroker,
  send,
  storageBrokers,
  withClient,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import {
  type Mirrored,
  mirrored,
  untilMirrored,
} from '../../../../support/broker/start/mirrored.ts'
import { errorResponse } from '../../../../support/loglets/s3/fake-s3.ts'
import { lowerKnobs, shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

const value = 'the only record'

async function failBack(): Promise<Mirrored & { readonly local: StorageBroker }> {
  const setup = await mirrored('both', {}, broker => send(broker, value))
  await setup.primary.close()
  return { ...setup, local: await setup.startLocal({ fromStorage: setup.spec(), promote: true }) }
}

async function moveAll({ broker }: RunningBroker): Promise<void> {
  const sealed = broker.describeLog().segments.slice(0, -1)
  await Promise.all(sealed.map(({ index }) => broker.moveSegment(index, 'file')))
}

function retire(broker: RunningBroker, spec: string): Promise<unknown> {
  return withClient(broker, client => client.admin().retirePrefix(spec))
}

it('retiring keeps the fence and the objects of others, and resumes after each interrupted deletion', async () => {
  shortenDeletionGrace()
  const { local, primary, s3, spec, start, startLocal } = await failBack()
  await moveAll(local)
  for (const prefix of ['log/staging', 'log/removed', 'log-2'])
    await (await start({ storage: spec(prefix) })).close()
  const foreign = ['notes.txt', '000001-abc/report.csv', 'reserve/seats', 'owner-abc-1/m/0']
  for (let i = 0; i < 2500; i++) foreign.push(`archive/${i}`)
  for (const key of foreign) s3.objects.set(`log/${key}`, Buffer.of())
  const kept = new Map(
    [...s3.objects].filter(
      ([key]) => !/^log\/(\d+|checkpoint-\d+)-\w+\/[bim]\/|^log\/reserve\/logloom/.test(key),
    ),
  )
  // An unfinished removal, whose markers are on different pages.
  const id = 'log/000000-0'
  for (let i = 0; i < 1999; i++) s3.objects.set(blockKey(id, i), Buffer.of())
  for (const key of [removedKey(id), `${trimPrefix(id)}0`]) s3.objects.set(key, Buffer.of())
  let attempts = 0
  for (let isDone = false; !isDone; attempts++) {
    let deletions = 0
    s3.before = ({ method }) =>
      method !== 'GET' && deletions++ > 0 ? errorResponse(403, 'AccessDenied') : undefined
    const [result] = await Promise.allSettled([local.broker.retirePrefix(spec())])
    if (result.status === 'rejected') expect(String(result.reason)).toContain('AccessDenied')
    else isDone = true
  }
  s3.before = () => undefined
  expect(attempts).toBeGreaterThan(2)
  expect(await retire(local, spec())).toEqual({ deleted: 0 })
  await expect(startLocal({ data: primary.data })).rejects.toMatchObject({ code: 'NODE_FENCED' })
  expect(Object.fromEntries(s3.objects)).toEqual(Object.fromEntries(kept))
  await local.close()
  expect(await readAll(await startLocal({ data: local.data, fromStorage: spec() }))).toEqual([
    value,
  ])
})

it('retires nothing unless this log has left the prefix, is complete, and is its only user', async () => {
  shortenDeletionGrace()
  const { local, root, s3, spec, start, startLocal } = await failBack()
  await expect(retire(local, spec())).rejects.toThrow('is still there')
  await moveAll(local)
  const keys = [...s3.objects.keys()]
  await local.broker.changeMirror({ action: 'start', spec: spec('second') })
  await untilMirrored(local)
  await start({ storage: spec('plain') })
  await expect(retire(local, spec('second'))).rejects.toThrow('it holds a mirror')
  await expect(retire(local, spec('plain'))).rejects.toThrow('it holds a log')
  await expect(retire(local, spec('lo'))).rejects.toThrow('no log has left it')
  await expect(retire(local, 'file')).rejects.toMatchObject({ code: 'INVALID_SPEC' })
  const other = await startLocal()
  await expect(retire(other, spec())).rejects.toThrow('not part of this log')
  await other.broker.switchLog(spec())
  await expect(retire(local, spec())).rejects.toThrow("which is not this log's")
  await local.close()

  await cp(local.data, `${root}/copy`, { recursive: true })
  await expect(retire(await startLocal({ data: `${root}/copy` }), spec())).rejects.toThrow(
    'is a copy',
  )
  const tiered = await startLocal({ data: local.data, tierTo: spec() })
  await expect(retire(tiered, spec())).rejects.toThrow('it is the tiered storage')
  await tiered.close()

  const corrupt = await startLocal({ data: local.data })
  for (const entry of await readdir(local.data, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || !/\/0000\d\d-/.test(entry.parentPath)) continue
    const path = `${entry.parentPath}/${entry.name}`
    const bytes = await readFile(path)
    const at = bytes.indexOf(value)
    if (at >= 0) await writeFile(path, bytes.fill(0, at, at + 4))
  }
  await expect(retire(corrupt, spec())).rejects.toMatchObject({ code: 'LOG_LOST' })
  expect(keys.filter(key => key.endsWith('/m/0') && !s3.objects.has(key))).toEqual([])
})

it('on a cluster, any node finds a loss in the mirror, and retires the prefix once no node needs it', async () => {
  shortenDeletionGrace()
  const { local, root, s3, secretFile, spec, startLocal } = await failBack()
  await moveAll(local)
  await local.close()
  const peers = (await freePorts(3)).map((port, i) => `n${i}=ws://127.0.0.1:${port}`)
  const common = { peers, clusterSecretFile: await secretFile('secret', clusterSecret) }
  const join = (node: string, tierTo = ''): Promise<StorageBroker> =>
    startLocal({ ...common, node, data: `${root}/${node}`, join: true, tierTo })
  const [second, third] = await Promise.all([
    join('n1'),
    join('n2', spec()),
    startLocal({ ...common, node: 'n0', data: local.data }),
  ])
  const outcome = (): Promise<string> => retire(second, spec()).then(() => 'retired', String)
  const poll = { timeout: 60_000 }
  await expect.poll(outcome, poll).toContain('it is the tiered storage of n2')
  await third.close()
  await expect.poll(outcome, poll).toContain('node n2 is down')
  const restarted = await join('n2')
  await second.broker.changeMirror({ action: 'start', spec: spec('second'), acks: 'both' })
  await untilMirrored(restarted)
  for (const key of s3.objects.keys()) if (/^second.*\/b\//.test(key)) s3.objects.delete(key)
  expect((await restarted.broker.verifyLog()).ok).toBe(false)
  await expect.poll(() => second.broker.describeMirror()?.damage?.isRepaired, poll).toBe(true)
  await expect.poll(outcome, poll).toBe('retired')
  expect([...s3.objects.keys()].filter(key => key.startsWith('log/'))).toEqual(['log/metastore'])
  expect(await readAll(await startLocal({ storage: spec('second'), readOnly: true }))).toEqual([
    value,
  ])
})

it('rejects a new mirror inside or around another log, but keeps an existing one', async () => {
  const { primary, s3, spec, start, startLocal } = await mirrored('primary')
  await start({ storage: spec('log/inner') })
  await start({ storage: spec('teams/a/orders') })
  await primary.broker.changeMirror({ action: 'remove' })
  await primary.broker.changeMirror({ action: 'start', spec: spec(), acks: 'both' })
  await untilMirrored(primary)
  const { broker } = await startLocal()
  const mirrorTo = (prefix: string): Promise<void> =>
    broker.changeMirror({ action: 'start', spec: spec(prefix) })
  await expect(mirrorTo('log/a/staging')).rejects.toThrow(`is inside ${spec()}`)
  await expect(mirrorTo('teams')).rejects.toThrow(`contains ${spec('teams/a/orders')}`)
  // Neither another program's object nor credentials for only the prefix prevent a mirror.
  s3.objects.set('log-2/hive/metastore', Buffer.from('of another program'))
  s3.before = ({ key, query }) =>
    (query.get('prefix') ?? key).startsWith('log-2/')
      ? undefined
      : errorResponse(403, 'AccessDenied')
  await mirrorTo('log-2')
  await untilMirrored({ broker })
  s3.before = () => undefined
})

it("a copy of a data directory gets a mirror of its own, and never writes to its original's", async () => {
  const { primary, root, s3, spec, start, startLocal } = await mirrored('primary', {}, broker =>
    send(broker, 'a'),
  )
  await primary.close()
  const data = `${root}/staging`
  await cp(primary.data, data, { recursive: true })
  s3.requests.length = 0
  const copy = await startLocal({ data })
  await copy.broker.changeMirror({ action: 'remove' })
  await expect(copy.broker.changeMirror({ action: 'start', spec: spec() })).rejects.toThrow(
    'is a copy',
  )
  await copy.broker.changeMirror({ action: 'start', spec: spec('staging'), acks: 'both' })
  await untilMirrored(copy)
  await copy.close()
  const restarted = await startLocal({ data })
  await send(restarted, 'b')
  await restarted.broker.changeMirror({ action: 'remove' })
  expect(restarted.broker.describeLog().unnotifiedMirrors).toBeUndefined()
  await restarted.close()
  await cp(data, `${data}-2`, { recursive: true })
  const { broker } = await startLocal({ data: `${data}-2` })
  await expect(broker.changeMirror({ action: 'start', spec: spec('staging') })).rejects.toThrow(
    'is a copy',
  )
  expect(
    s3.requests.filter(({ key, method }) => method !== 'GET' && key.startsWith('log/')),
  ).toEqual([])
  expect(await readAll(await start({ storage: spec('staging'), promote: true }))).toEqual([
    'a',
    'b',
  ])
})

it('a bucket with 750 ms per request holds a mirror, which is notified of a pause and promoted', async () => {
  const { s3, spec, start } = await storageBrokers()
  s3.latencyMs = 750
  const primary = await start({ storage: '' })
  await primary.broker.changeMirror({ action: 'start', spec: spec(), acks: 'both' })
  await untilMirrored(primary)
  await send(primary, 'a')
  await primary.broker.changeMirror({ action: 'pause' })
  expect(primary.broker.describeLog().unnotifiedMirrors).toBeUndefined()
  await primary.close()
  expect(await readAll(await start({ promote: true }))).toEqual(['a'])
  s3.latencyMs = 0
})

it('retiring deletes only the loglets that its scan has proved dead', async () => {
  shortenDeletionGrace()
  const { local, s3, spec } = await failBack()
  await moveAll(local)
  const unmarked = blockKey('log/000007-abc', 0)
  s3.objects.set(unmarked, Buffer.of())
  await expect(retire(local, spec())).rejects.toThrow('it holds loglet 000007-abc')
  s3.objects.delete(unmarked)
  const [empty, late] = [`${trimPrefix('log/000000-abc')}0`, blockKey('log/000008-abc', 0)]
  s3.objects.set(empty, Buffer.of())
  let listings = 0
  s3.before = ({ query }) => {
    if (query.get('prefix') === 'log/' && ++listings === 2) s3.objects.set(late, Buffer.of())
    return undefined
  }
  await retire(local, spec())
  expect([...s3.objects.keys()].sort()).toEqual([empty, late, 'log/metastore'])
})

it.each(['deleted', 'promoted'])(
  'a verification on a follower tells the shipper that the mirror was %s',
  async event => {
    lowerKnobs({ 'mirror.checkIntervalMs': 1e12 })
    const { s3, secretFile, spec, start } = await storageBrokers()
    const peers = (await freePorts(3)).map((port, i) => `n${i}=ws://127.0.0.1:${port}`)
    const common = {
      storage: '',
      peers,
      clusterSecretFile: await secretFile('secret', clusterSecret),
    }
    const join = (node: string): Promise<StorageBroker> => start({ ...common, node })
    const [first, second] = await Promise.all([join('n0'), join('n1'), join('n2')])
    await first.broker.changeMirror({ action: 'start', spec: spec() })
    await Promise.all([first, second].map(untilMirrored))
    const { broker, fatal } = first.broker.describeMirror()?.node === 'n0' ? second : first
    if (event === 'deleted') s3.objects.delete('log/metastore')
    else await start({ promote: true })
    expect((await broker.verifyLog()).ok).toBe(false)
    if (event === 'deleted')
      await until(() => broker.health().problems.join().includes('was ever promoted'))
    else await until(() => fatal.join().includes('was promoted'))
  },
)

it('retires a prefix whose loss was accepted', async () => {
  shortenDeletionGrace()
  const { primary, s3, spec, startLocal } = await mirrored('both', {}, broker =>
    send(broker, value),
  )
  await primary.close()
  for (const key of s3.objects.keys()) if (/000000-.*\/b\/0+$/.test(key)) s3.objects.delete(key)
  const options = { fromStorage: spec(), promote: true }
  const { details } = (await startLocal(options).catch(error => error)) as LogloomError
  const local = await startLocal({ ...options, acceptLoss: String(details['loss']) })
  await moveAll(local)
  expect((await local.broker.verifyLog()).ok).toBe(false)
  await retire(local, spec())
  expect([...s3.objects.keys()]).toEqual(['log/metastore'])
})

it('accepts a new mirror inside a retired prefix', async () => {
  shortenDeletionGrace()
  const { local, spec } = await failBack()
  await moveAll(local)
  await retire(local, spec())
  await local.broker.changeMirror({ action: 'start', spec: spec('log/next') })
  await untilMirrored(local)
  expect(await retire(local, spec())).toEqual({ deleted: 0 })
})
