// The mirror's history window, on a log that has none.

import { beforeEach, expect, it } from 'vitest'
import { readAll, send, withClient } from '../../../../support/broker/cluster/storage-brokers.ts'
import { undoLatest } from '../../../../support/broker/service/undo/undo-scene.ts'
import {
  deleteAndTrim,
  historyEndOf,
  hourMs,
  isInBucket,
  mirrorWindowOf,
  restoreTopic,
  setMirrorWindow,
  shortenings,
  withMirrorWindow,
} from '../../../../support/broker/start/mirror-history.ts'
import { untilMirrored, writeGarbage } from '../../../../support/broker/start/mirrored.ts'
import { shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

beforeEach(shortenDeletionGrace)

it('keeps what the primary has trimmed for a restore, until the window is turned off', async () => {
  const setup = await withMirrorWindow()
  const { primary, warnings } = setup
  await send(primary, 'deleted by mistake')
  await writeGarbage(primary, 500_000)
  const asOf = await deleteAndTrim(primary)
  const { trim } = primary.broker.describeLog()
  await until(() => historyEndOf(setup) === trim)
  expect(primary.broker.undo.describe()).toMatchObject({
    windowMs: 0,
    mirror: { windowMs: hourMs, oldest: { position: expect.any(Number) } },
  })
  expect(mirrorWindowOf(primary)?.bytes).toBeGreaterThan(400_000)
  expect(primary.broker.describeMirror()?.history).toEqual(mirrorWindowOf(primary))
  await restoreTopic(primary, asOf)
  expect(await readAll(primary)).toEqual(['deleted by mistake'])
  expect([shortenings(primary), warnings]).toEqual([[], []])

  const again = await deleteAndTrim(primary)
  await setMirrorWindow(primary, 0)
  await until(() => !isInBucket(setup, 'deleted by mistake'))
  await expect(restoreTopic(primary, again)).rejects.toMatchObject({ code: 'HISTORY_UNAVAILABLE' })
})

it('undoes a trim in place, and a deletion of a topic that was created again', async () => {
  const { primary } = await withMirrorWindow()
  const { broker } = primary
  await send(primary, 'a')
  await send(primary, 'b')
  await withClient(primary, client => client.admin().deleteRecords('t', 0, 2))
  const { applied } = broker
  await send(primary, 'c')
  await until(async () => (await broker.trimLog(applied, false)) >= applied)
  expect(await withClient(primary, client => undoLatest(client.admin()))).toMatchObject({
    topics: [{ topic: 't', records: 2 }],
  })
  expect(await readAll(primary)).toEqual(['a', 'b', 'c'])

  const asOf = await deleteAndTrim(primary)
  await send(primary, 'd')
  await restoreTopic(primary, asOf)
  await primary.broker.changeMirror({ action: 'remove' })
  expect(await readAll(primary)).toEqual(['a', 'b', 'c', 'd'])
})

it('does not mistake the end of a paused mirror for a later moment', async () => {
  const { primary } = await withMirrorWindow()
  await send(primary, 'a')
  await untilMirrored(primary)
  const position = primary.broker.applied
  await primary.broker.changeMirror({ action: 'pause' })
  await send(primary, 'b')
  const asOf = await deleteAndTrim(primary)
  await expect(restoreTopic(primary, asOf)).rejects.toThrow('it ends at position')
  await restoreTopic(primary, { position })
  expect(await readAll(primary)).toEqual(['a'])
})

it('writes a new restore point for a mirror that is seeded again, and reports the lost history', async () => {
  const { primary } = await withMirrorWindow()
  await primary.broker.changeMirror({ action: 'pause' })
  await send(primary, 'lost')
  const lost = await deleteAndTrim(primary)
  await primary.broker.changeMirror({ action: 'resume' })
  await until(() => (mirrorWindowOf(primary)?.oldest?.position ?? 0) > 0)
  expect(shortenings(primary)).toEqual([expect.stringContaining('the mirror lacks the history')])
  await expect(restoreTopic(primary, lost)).rejects.toThrow('the oldest restorable time is')
  await send(primary, 'kept')
  await restoreTopic(primary, await deleteAndTrim(primary))
  expect(await readAll(primary)).toEqual(['kept'])
})
