// A mirror is promoted without a gap only while it has each acknowledged write.

import { beforeEach, describe, expect, it } from 'vitest'
import type { RunningBroker } from '../../../../../broker/index.ts'
import { run } from '../../../../support/broker/cli/cli-process.ts'
import {
  copyPrefix,
  readAll,
  send,
  withClient,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import {
  type Mirrored,
  mirrored,
  shortenOutageWaits,
  untilMirrored,
} from '../../../../support/broker/start/mirrored.ts'
import { errorResponse } from '../../../../support/loglets/s3/fake-s3.ts'
import { shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

const jump = 2 ** 32
const remedy = '--promote --assume-loss'

beforeEach(shortenDeletionGrace)

const withOneRecord = (acks: 'primary' | 'both' = 'both'): Promise<Mirrored> =>
  mirrored(acks, {}, broker => send(broker, 'a'))
const endOffset = ({ broker }: RunningBroker): number | undefined =>
  broker.topicByName('t')?.partitions[0]?.next

it('a promotion keeps the offsets and the positions that clients saw, and ends the old sessions', async () => {
  const { primary, start } = await withOneRecord()
  for (let i = 0; i < 20; i++) await primary.broker.propose({ type: 'stamp' })
  const position = await withClient(primary, client => client.snapshot())
  const promoted = await start({ promote: true })
  expect([endOffset(promoted), promoted.broker.isLeader]).toEqual([1, true])
  const { promotion } = promoted.broker['engine'].options.log.chain
  expect(position).toBeLessThanOrEqual(promotion?.position ?? 0)
})

it.each([false, true])(
  'only a promotion with a gap changes the key for auditors: %s',
  async assumeLoss => {
    const { primary, start } = await mirrored('both')
    await run(['topic', 'create', 'audit', '--verifiable', '--url', primary.url])
    const before = await run(['proof', 'key', 'audit', '--url', primary.url])
    const { url } = await start({
      promote: true,
      assumeLoss,
      proofKeyFile: `${primary.data}/proof.key`,
    })
    const after = await run(['proof', 'key', 'audit', '--url', url])
    expect([before.code, after.code], after.stderr).toEqual([0, 0])
    expect(after.stdout !== before.stdout).toBe(assumeLoss)
  },
)

it('a handover survives a restart, and its promotion loses nothing', async () => {
  const { primary, start, startLocal } = await withOneRecord('primary')
  await primary.broker.changeMirror({ action: 'pause' })
  await send(primary, 'b')
  await withClient(primary, client => client.admin().handOverToMirror())
  await primary.close()
  const restarted = await startLocal({ data: primary.data })
  await untilMirrored(restarted)
  await send(restarted, 'c')
  const promoted = await start({ promote: true })
  expect([await readAll(promoted), endOffset(promoted)]).toEqual([['a', 'b', 'c'], 3])
})

it('a copy of the mirror is promoted with a gap', async () => {
  const setup = await withOneRecord()
  copyPrefix(setup, 'copy')
  const copy = await setup.start({ storage: setup.spec('copy'), promote: true })
  expect(endOffset(copy)).toBe(1 + jump)
})

it('assumeLoss jumps by offsetJump, once', async () => {
  const { start, warnings } = await withOneRecord()
  const options = { promote: true, assumeLoss: true, offsetJump: 1000 }
  await (await start(options)).close()
  expect(warnings.join()).toMatch(
    /promoted the mirror.*--assume-loss.*jump by 1000.*reuses offsets/,
  )
  expect(endOffset(await start(options))).toBe(1001)
})

it('assumeLoss applies to a copy of a promoted log, although promote is still set', async () => {
  const setup = await withOneRecord()
  await (await setup.start({ promote: true })).close()
  copyPrefix(setup, 'copy')
  const copy = await setup.start({ storage: setup.spec('copy'), promote: true, assumeLoss: true })
  expect(endOffset(copy)).toBe(1 + jump)
})

it('assumeLoss is rejected after a promotion without a gap', async () => {
  const { start } = await withOneRecord()
  const first = await start({ promote: true })
  await first.close()
  for (const cache of [{}, { data: first.data }]) {
    await expect(start({ ...cache, promote: true, assumeLoss: true })).rejects.toThrow(
      'already promoted',
    )
  }
})

describe.each(['pause', 'remove', 'start'] as const)('the end of the mode by %s', action => {
  const endMode = ({ primary, spec }: Mirrored): Promise<void> =>
    primary.broker.changeMirror(
      action === 'start' ? { action, spec: spec(), acks: 'primary' } : { action },
    )

  it('is in the mirror when the command returns', async () => {
    const setup = await withOneRecord()
    await endMode(setup)
    expect(String(setup.s3.objects.get('log/metastore'))).not.toContain('isSynchronous')
    expect(setup.warnings).toEqual([])
    expect(endOffset(await setup.start({ promote: true }))).toBe(1 + jump)
  })

  it('is rejected after a promotion', async () => {
    const setup = await withOneRecord()
    await setup.start({ promote: true })
    const code = action === 'start' ? 'INVALID_REQUEST' : 'NODE_FENCED'
    await expect(endMode(setup)).rejects.toMatchObject({ code })
  })

  it('is reported and retried if the mirror cannot record it', async () => {
    const setup = await withOneRecord()
    const { primary, s3, spec, warnings } = setup
    s3.before = ({ key, method }) =>
      method === 'PUT' && key === 'log/metastore' ? errorResponse(403, 'AccessDenied') : undefined
    const restoreWaits = shortenOutageWaits()
    await endMode(setup)
    await send(primary, 'b')
    expect(primary.broker.describeLog().unnotifiedMirrors).toEqual([spec()])
    expect(primary.broker.health().problems.join()).toContain(remedy)
    expect(warnings.join()).toContain(remedy)
    await primary.close()
    restoreWaits()
    setup.setDown(false)
    const { broker } = await setup.startLocal({ data: primary.data })
    await until(() => broker.describeLog().unnotifiedMirrors === undefined)
    expect(endOffset(await setup.start({ promote: true }))).toBeGreaterThan(jump)
  })
})

it('removeMirror reports an unreachable mirror until it is forgotten', async () => {
  const { primary, setDown, startLocal, warnings } = await withOneRecord()
  const { id = '' } = primary.broker.describeMirror() ?? {}
  await primary.close()
  setDown(true)
  shortenOutageWaits()
  const forced = await startLocal({ data: primary.data, removeMirror: id })
  expect(warnings.join()).toContain(remedy)
  expect(forced.broker.health().problems.join()).toContain(remedy)
  await withClient(forced, client => client.admin().forgetMirrors())
  expect(forced.broker.health().problems).toEqual([])
})
