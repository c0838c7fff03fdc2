// The mirror's history window meets restarts, tiering, erasure, missing objects, a quota and a promotion.
//
// Areas: loglets/mirror, broker/start, broker/core/engine/undo

import { randomBytes } from 'node:crypto'
import { beforeEach, describe, expect, it } from 'vitest'
import { readAll, send, withClient } from '../../../../support/broker/cluster/storage-brokers.ts'
import { FakeTieredStorage } from '../../../../support/broker/core/maintenance/tiering/tiered-storage.ts'
import {
  deleteAndTrim,
  deleteTopic,
  frequentChecks,
  historyEndOf,
  hourMs,
  isInBucket,
  mirrorWindowOf,
  restoreTopic,
  setMirrorWindow,
  shortenings,
  withMirrorWindow,
} from '../../../../support/broker/start/mirror-history.ts'
import {
  type Mirrored,
  untilMirrored,
  writeGarbage,
} from '../../../../support/broker/start/mirrored.ts'
import { errorResponse } from '../../../../support/loglets/s3/fake-s3.ts'
import { lowerKnobs, shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

beforeEach(shortenDeletionGrace)

const unavailable = { code: 'HISTORY_UNAVAILABLE' }

function untilHistoryEnds(setup: Mirrored): Promise<unknown> {
  return until(() => historyEndOf(setup) >= setup.primary.broker.describeLog().trim)
}

it('trims the mirror as the window moves, and the next shipper knows how far', async () => {
  const setup = await withMirrorWindow()
  const { primary, startLocal } = setup
  await send(primary, 'expired record')
  const expired = await deleteAndTrim(primary)
  await setMirrorWindow(primary, 1000)
  await until(() => !isInBucket(setup, 'expired record'))
  await setMirrorWindow(primary, hourMs)
  await send(primary, 'kept')
  const kept = await deleteAndTrim(primary)
  await untilMirrored(primary)
  const { oldest } = mirrorWindowOf(primary) ?? {}
  expect(oldest?.position).toBeGreaterThan(0)
  await primary.close()
  const restarted = await startLocal({ ...frequentChecks, data: primary.data })
  await until(() => mirrorWindowOf(restarted)?.oldest !== undefined)
  expect(mirrorWindowOf(restarted)?.oldest).toEqual(oldest)
  await expect(restoreTopic(restarted, expired)).rejects.toMatchObject(unavailable)
  await restoreTopic(restarted, kept)
  expect(await readAll(restarted)).toEqual(['kept'])
})

it('keeps the segments that tiering has deleted', async () => {
  const { engines } = new FakeTieredStorage()
  const setup = await withMirrorWindow({ tierTo: 'cheap://store', tierAfterMs: 1000, engines })
  const { primary } = setup
  const { broker } = primary
  const segments = () => broker.describeLog().segments
  const value = randomBytes(150_000).toString('hex')
  await withClient(primary, client => client.producer().send('live', { value }))
  await until(() => segments().some(({ spec }) => spec === 'cheap://store'))
  await send(primary, 'in a deleted segment')
  await writeGarbage(primary, 3_000_000)
  const asOf = await deleteTopic(primary)
  await broker.switchLog('file')
  await withClient(primary, client => client.producer().send('live', { value: 'later' }))
  await until(() => segments().reduce((sum, { bytes }) => sum + bytes, 0) < 1_000_000)
  await restoreTopic(primary, asOf)
  expect(await readAll(primary)).toEqual(['in a deleted segment'])
  expect(shortenings(primary)).toEqual([])
})

it('erases a record from the mirror that the primary has already trimmed', async () => {
  const setup = await withMirrorWindow()
  const { primary, startLocal } = setup
  await send(primary, 'personal data')
  await primary.broker.switchLog('file')
  await deleteAndTrim(primary)
  await untilHistoryEnds(setup)
  await primary.close()
  expect(isInBucket(setup, 'personal data')).toBe(true)
  const options = { ...frequentChecks, data: primary.data, logEraseIntervalMs: 2000 }
  const restarted = await startLocal(options)
  await until(() => !isInBucket(setup, 'personal data'))
  expect(shortenings(restarted)).toEqual([expect.stringContaining("mirror's history window")])
})

it('follows a cut of the history', async () => {
  const setup = await withMirrorWindow()
  const { primary } = setup
  await send(primary, 'personal data')
  await untilMirrored(primary)
  await deleteAndTrim(primary)
  await primary.broker.undo.cut(primary.broker.describeLog().trim)
  await until(() => !isInBucket(setup, 'personal data'))
  expect(shortenings(primary)).toEqual([])
})

describe('a missing object that only the history needs', () => {
  async function loseOldBlock(
    isSealed: boolean,
  ): Promise<Mirrored & { readonly lose: () => void }> {
    lowerKnobs({ 'block.pageBlocks': 2 })
    const setup = await withMirrorWindow()
    const { primary, s3, spec } = setup
    await send(primary, 'in the lost block')
    await untilMirrored(primary)
    if (isSealed)
      await primary.broker.changeMirror({
        action: 'start',
        spec: `${spec()}&flush=10ms&path-style=true`,
      })
    for (const value of 'abcd') {
      await send(primary, value)
      await untilMirrored(primary)
    }
    await deleteAndTrim(primary)
    await send(primary, 'live')
    await untilHistoryEnds(setup)
    await untilMirrored(primary)
    const lose = (): void => {
      const found = [...s3.objects].filter(([, object]) => object.includes('in the lost block'))
      expect(found).toHaveLength(1)
      for (const [key] of found) s3.objects.delete(key)
    }
    return { ...setup, lose }
  }

  it.each([true, false])('shortens the window without a repair; sealed: %s', async isSealed => {
    const { lose, primary, start } = await loseOldBlock(isSealed)
    lose()
    expect(await primary.broker.verifyLog()).toMatchObject({ ok: true })
    await until(() => shortenings(primary).length > 0)
    expect(primary.broker.describeMirror()).toMatchObject({ state: 'asynchronous' })
    expect(primary.broker.describeMirror()?.damage).toBeUndefined()
    await until(() => (mirrorWindowOf(primary)?.oldest?.position ?? 0) > 0)
    await restoreTopic(primary, await deleteAndTrim(primary))
    await primary.close()
    expect(await readAll(await start({ promote: true }))).toEqual(['live'])
  })

  it('blocks neither a drill nor a promotion, but a moment that needs it', async () => {
    const { lose, primary, start } = await loseOldBlock(true)
    const [, deletion] = primary.broker.undo.events
    await primary.close()
    lose()
    const past = start({ readOnly: true, asOf: `before:${deletion?.id}` })
    await expect(past).rejects.toMatchObject(unavailable)
    for (const flags of [{ readOnly: true }, { promote: true }]) {
      const broker = await start(flags)
      expect(await readAll(broker)).toEqual(['live'])
      expect(await broker.broker.verifyLog()).toMatchObject({ ok: true })
    }
  })
})

it("gives up history when the mirror's bucket reaches its quota", async () => {
  const setup = await withMirrorWindow()
  const { primary, s3 } = setup
  await writeGarbage(primary, 6_000_000)
  await send(primary, 'a')
  await deleteAndTrim(primary)
  await untilHistoryEnds(setup)
  const used = (): number => [...s3.objects.values()].reduce((sum, { length }) => sum + length, 0)
  await until(() => s3.objects.has('log/reserve/logloom-ballast-02'))
  const quota = used()
  s3.before = ({ method, body }) =>
    method === 'PUT' && used() + body.length >= quota
      ? errorResponse(507, 'QuotaExceeded')
      : undefined
  await writeGarbage(primary, 2_000_000)
  await untilMirrored(primary)
  expect(shortenings(primary)).toEqual([expect.stringContaining('has reached its quota')])
})

it.each(['promote', 'fromStorage'])('stays on after a start with %s', async flag => {
  const setup = await withMirrorWindow()
  const { primary, spec, start, startLocal } = setup
  await send(primary, 'a')
  const asOf = await deleteAndTrim(primary)
  await untilHistoryEnds(setup)
  await primary.close()
  const options = { ...frequentChecks, promote: true }
  const promoted = await (flag === 'promote'
    ? start(options)
    : startLocal({ ...options, fromStorage: spec() }))
  const { broker } = promoted
  await until(() => broker.undo.events.at(-1)?.kind === 'setWindow')
  await broker.trimLog(broker.applied, true)
  expect(broker.undo.describe()).toMatchObject({
    windowMs: hourMs,
    oldest: mirrorWindowOf(primary)?.oldest,
  })
  await restoreTopic(promoted, asOf)
  expect(await readAll(promoted)).toEqual(['a'])
})
