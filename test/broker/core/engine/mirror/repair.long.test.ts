// Objects of a mirror are deleted, as by a lifecycle rule. The primary reports that, and copies them again.
//
// Areas: loglets/mirror, broker/start

import { cp, readdir, rm } from 'node:fs/promises'
import { describe, expect, it } from 'vitest'
import type { RunningBroker } from '../../../../../broker/index.ts'
import { headerBytes } from '../../../../../loglets/block/format.ts'
import type { LogloomError } from '../../../../../wire/errors.ts'
import { readAll, send } from '../../../../support/broker/cluster/storage-brokers.ts'
import {
  type Mirrored,
  mirrored,
  trimAll,
  untilMirrored,
  writeGarbage,
} from '../../../../support/broker/start/mirrored.ts'
import { errorResponse } from '../../../../support/loglets/s3/fake-s3.ts'
import { lowerKnobs } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

type Selection = (keys: readonly string[]) => readonly string[]

const matching =
  (pattern: RegExp, from?: number, to?: number): Selection =>
  keys =>
    keys.filter(key => pattern.test(key)).slice(from, to)
const sealedBlocks = /\/000000-.*\/b\//
const openBlocks = /\/000001-.*\/b\//
const allButMetaStore = matching(/^log\/.*\//)
const losses: Readonly<Record<string, Selection>> = {
  'the first block': matching(sealedBlocks, 0, 1),
  'a middle block': matching(sealedBlocks, 2, 3),
  'the end of a sealed segment': matching(sealedBlocks, -2),
  'a sealed segment': matching(/\/000000-/),
  'a middle block of the open segment': matching(openBlocks, 1, 2),
  'the last block': matching(openBlocks, -1),
  'the open segment': matching(/\/000001-/),
  'the trim markers': matching(/\/m\/2\./),
  'the checkpoint': matching(/checkpoint-.*\/b\//),
  'all but the metastore': allButMetaStore,
}
const values = ['a', 'b', 'c', 'd', 'e', 'f']

const codesOf = ({ broker }: RunningBroker): readonly string[] =>
  broker.health().findings.map(({ code }) => code)

/** A mirror of a trimmed log, with a sealed and an open segment. Each value has its own block. */
async function twoSegments(acks: 'primary' | 'both'): Promise<Mirrored> {
  const setup = await mirrored(acks, {}, trimAll)
  const { primary, s3, spec } = setup
  for (const [i, options] of ['&flush=10ms', '&flush=10ms&path-style=true'].entries()) {
    await primary.broker.changeMirror({ action: 'start', spec: spec() + options })
    await until(() => [...s3.objects.keys()].some(key => key.includes(`/00000${i}-`)))
    for (const value of values.slice(3 * i, 3 * i + 3)) {
      await send(primary, value)
      await untilMirrored(primary)
    }
  }
  return setup
}

function lose({ s3 }: Pick<Mirrored, 's3'>, select: Selection): void {
  const keys = select([...s3.objects.keys()].sort())
  expect(keys).not.toEqual([])
  for (const key of keys) s3.objects.delete(key)
}

async function expectPromotion(
  { start }: Mirrored,
  expected: readonly string[],
): Promise<RunningBroker> {
  const promoted = await start({ promote: true })
  expect(await readAll(promoted)).toEqual(expected)
  expect(await promoted.broker.verifyLog()).toMatchObject({ damaged: [] })
  return promoted
}

function checkOften(): void {
  lowerKnobs({ 'mirror.checkIntervalMs': 1 })
}

describe.each(['primary', 'both'] as const)('with acks=%s', acks => {
  it.each(Object.entries(losses))('reports and repairs the loss of %s', async (_, select) => {
    const setup = await twoSegments(acks)
    const { primary } = setup
    lose(setup, select)
    const { ok, damaged } = await primary.broker.verifyLog()
    expect([ok, damaged[0]?.kind]).toEqual([false, 'mirror'])
    await send(primary, 'g')
    await untilMirrored(primary)
    expect(await primary.broker.verifyLog()).toMatchObject({ damaged: [] })
    expect(codesOf(primary)).toEqual(['MIRROR_REPAIRED'])
    await primary.close()
    const { broker } = await expectPromotion(setup, [...values, 'g'])
    expect(broker.topicByName('t')?.partitions[0]?.next).toBe(acks === 'both' ? 7 : 7 + 2 ** 32)
  })

  it.each(Object.entries(losses).slice(4))(
    'repairs the loss of %s while it was down',
    async (_, select) => {
      const setup = await twoSegments(acks)
      await setup.primary.close()
      lose(setup, select)
      const restarted = await setup.startLocal({ data: setup.primary.data })
      await send(restarted, 'g')
      await restarted.broker.verifyLog()
      await untilMirrored(restarted)
      await restarted.close()
      await expectPromotion(setup, [...values, 'g'])
    },
  )
})

it('an idle primary finds losses by itself, and a second one degrades it until it is dismissed', async () => {
  checkOften()
  const setup = await twoSegments('both')
  const { primary } = setup
  for (const code of ['MIRROR_REPAIRED', 'MIRROR_LOSING_OBJECTS']) {
    lose(setup, matching(sealedBlocks))
    await until(() => codesOf(primary).includes(code))
  }
  await primary.close()
  const { broker } = await setup.startLocal({ data: primary.data })
  expect(broker.health().problems).toEqual([expect.stringMatching(/lifecycle rules.*2 times/)])
  await broker.changeMirror({ action: 'forget' })
  expect(broker.health()).toMatchObject({ status: 'ok' })
})

it('acks continue during a repair, which does not copy what the log has trimmed since', async () => {
  const setup = await twoSegments('both')
  const { primary, s3 } = setup
  lose(setup, matching(sealedBlocks))
  s3.before = ({ key, method }) =>
    method === 'PUT' && sealedBlocks.test(key) ? errorResponse(403, 'AccessDenied') : undefined
  await primary.broker.verifyLog()
  await trimAll(primary)
  await send(primary, 'new')
  expect(codesOf(primary)).toContain('MIRROR_DAMAGED')
  expect(primary.broker.describeMirror()).toMatchObject({
    state: 'seeding',
    damage: { isRepaired: false },
  })
  s3.before = () => undefined
  await untilMirrored(primary)
  await primary.close()
  await expectPromotion(setup, ['new'])
})

it('a mirror whose empty segments have lost their markers can still be moved to disks', async () => {
  const setup = await twoSegments('primary')
  const { primary, s3, spec, startLocal } = setup
  await primary.broker.changeMirror({ action: 'start', spec: spec() })
  await until(() => [...s3.objects.keys()].some(key => key.includes('/000002-')))
  for (let losses = 0; losses < 2; losses++) {
    lose(setup, allButMetaStore)
    await primary.broker.verifyLog()
    await untilMirrored(primary)
  }
  await primary.close()
  const local = await startLocal({ fromStorage: spec(), promote: true })
  const sealed = local.broker.describeLog().segments.slice(0, -1)
  await Promise.all(sealed.map(({ index }) => local.broker.moveSegment(index, 'file')))
  await local.broker.retirePrefix(spec())
  expect(await readAll(local)).toEqual(values)
})

it('raises no alarm while the cleaner trims the mirror and replaces its checkpoints', async () => {
  const { primary, s3 } = await mirrored('both', {
    reclaimBytesMin: 100_000,
    // The default window would keep the deleted records for an hour.
    historyMs: 0,
    retentionCheckIntervalMs: 50,
  })
  await until(async () => {
    const [{ damaged }] = await Promise.all([
      primary.broker.verifyLog(),
      writeGarbage(primary, 200_000),
    ])
    expect(damaged).toEqual([])
    return s3.requests.filter(({ method }) => method === 'POST').length > 20
  })
  expect(primary.broker.describeMirror()?.damage).toBeUndefined()
})

it('never creates the metastore again, which may have held the fence', async () => {
  const setup = await twoSegments('primary')
  const { primary, s3, spec, start, startLocal } = setup
  await primary.close()
  await (await start({ promote: true })).close()
  s3.objects.clear()
  const { broker } = await startLocal({ data: primary.data })
  await until(() =>
    broker.health().problems.join().includes('if the mirror was ever promoted, stop this broker'),
  )
  expect(await broker.verifyLog()).toMatchObject({ damaged: [{ kind: 'mirror' }] })
  await expect(broker.changeMirror({ action: 'start', spec: spec() })).rejects.toThrow('is gone')
  expect([broker.health().status, s3.objects.size]).toEqual(['degraded', 0])
})

it('fences an idle primary whose mirror was promoted, instead of repairing it', async () => {
  const setup = await twoSegments('primary')
  await (await setup.start({ promote: true })).close()
  lose(setup, allButMetaStore)
  checkOften()
  await until(() => setup.primary.fatal.length > 0)
  expect(setup.primary.fatal[0]).toMatchObject({ code: 'NODE_FENCED' })
  expect([...setup.s3.objects.keys()]).toEqual(['log/metastore'])
})

it('a primary that was rolled back keeps the newer blocks of a segment without its trim marker', async () => {
  const setup = await twoSegments('primary')
  const { primary, root, s3, setDown, spec, startLocal } = setup
  const { data } = primary
  await primary.close()
  await cp(data, `${root}/backup`, { recursive: true })
  const original = await startLocal({ data })
  await send(original, 'g')
  await untilMirrored(original)
  await original.close()
  // The directory keeps its identity, as in a snapshot of a virtual machine.
  const filter = (path: string): boolean => !path.endsWith('ORIGIN')
  for (const name of (await readdir(data)).filter(filter)) {
    await rm(`${data}/${name}`, { recursive: true })
  }
  await cp(`${root}/backup`, data, { recursive: true, filter })
  const intact = new Map(s3.objects)
  lose(setup, matching(/\/000001-.*\/m\/2\./))
  setDown(true)
  const restored = await startLocal({ data })
  for (let i = 0; i < 10; i++) await send(restored, 'of another history')
  setDown(false)
  const { broker } = restored
  await until(() => broker.describeMirror()?.state !== 'connecting')
  expect(broker.describeMirror()?.state).toBe('diverged')
  await broker.changeMirror({ action: 'remove' })
  await expect(broker.changeMirror({ action: 'start', spec: spec() })).rejects.toThrow(
    'cannot be compared',
  )
  for (const [key, bytes] of intact) if (key.includes('/m/2.')) s3.objects.set(key, bytes)
  await expectPromotion(setup, [...values, 'g'])
})

it('a shortened mirror is promoted with a gap, although a checkpoint covers its missing positions', async () => {
  const setup = await mirrored('both', {}, broker => send(broker, 'a'))
  const { primary, s3, spec, startLocal } = setup
  await send(primary, 'b')
  await primary.close()
  lose(setup, matching(/\/000000-/))
  let isEnded = false
  s3.before = ({ body, key }) => {
    // The promotion's seal is shorter than a block with entries.
    if (!openBlocks.test(key) || body.length <= headerBytes) return undefined
    isEnded = true
    return errorResponse(403, 'AccessDenied')
  }
  const restarted = startLocal({ data: primary.data }).catch((error: unknown) => error)
  await until(() => isEnded)
  const options = { fromStorage: spec(), promote: true }
  const { details } = (await startLocal(options).catch(error => error)) as LogloomError
  const local = await startLocal({ ...options, acceptLoss: String(details['loss']) })
  expect(local.broker.topicByName('t')?.partitions[0]?.next).toBeGreaterThan(2 ** 32)
  s3.before = () => undefined
  await restarted
})

it('repairs a block that was lost during the seeding before it drops the previous copy', async () => {
  const setup = await mirrored('primary')
  const { primary, s3 } = setup
  await primary.broker.changeMirror({ action: 'pause' })
  await trimAll(primary)
  await send(primary, 'new')
  s3.before = ({ key, method }) => {
    if (method !== 'PUT' || !key.includes('/checkpoint-')) return undefined
    lose(setup, matching(/\/000002-.*\/b\//))
    s3.before = () => undefined
    return undefined
  }
  await primary.broker.changeMirror({ action: 'resume' })
  await untilMirrored(primary)
  expect(codesOf(primary)).toContain('MIRROR_REPAIRED')
  await primary.close()
  await expectPromotion(setup, ['new'])
})
