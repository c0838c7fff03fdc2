// Trims and failbacks after a promotion.
//
// Areas: broker/start, broker/core/maintenance/cleaner, loglets/mirror, loglets/virtual-log

import { beforeEach, expect, it } from 'vitest'
import { readAll, send } from '../../../../support/broker/cluster/storage-brokers.ts'
import { mirrored, untilMirrored } from '../../../../support/broker/start/mirrored.ts'
import { shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

beforeEach(shortenDeletionGrace)

it('a trim keeps the relocated records that precede the offset jump', async () => {
  const { start } = await mirrored('primary', {}, broker => send(broker, 'a'))
  const promoted = await start({ promote: true })
  const { broker } = promoted
  const { maintenance, persister, stopping } = broker['engine']
  const { applied } = broker
  await persister.flush()
  await maintenance.cleaner.relocateRange(0, applied, stopping.signal)
  expect(await broker.trimLog(applied, false)).toBe(applied)
  expect(await readAll(promoted)).toEqual(['a'])
})

it.each(['storage', 'fromStorage'])(
  'fails back to local disks after a promotion with %s',
  async how => {
    const { primary, s3, spec, start, startLocal } = await mirrored('both')
    await send(primary, 'a')
    await primary.close()
    const promoted = how === 'storage' ? await start({ promote: true }) : undefined
    const first = await startLocal({ fromStorage: spec(), promote: promoted === undefined })
    await send(first, 'b')
    if (promoted !== undefined) {
      await until(() => promoted.fatal.length > 0)
      expect(promoted.fatal).toMatchObject([{ code: 'NODE_FENCED' }])
    }
    for (const other of [start, () => startLocal({ fromStorage: spec() })])
      await expect(other()).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    expect(first.broker.isLeader).toBe(true)
    for (const { index } of first.broker.describeLog().segments.slice(0, -1))
      await first.broker.moveSegment(index, first.loglet)
    await first.broker.changeMirror({ action: 'start', spec: spec('second'), acks: 'both' })
    await first.close()
    for (const key of s3.objects.keys()) if (key.startsWith('log/')) s3.objects.delete(key)
    const local = await startLocal({ fromStorage: spec(), data: first.data })
    await untilMirrored(local)
    await send(local, 'c')
    expect(local.broker.health()).toMatchObject({ status: 'ok' })
    await local.close()
    const again = await start({ storage: spec('second'), promote: true })
    expect(await readAll(again)).toEqual(['a', 'b', 'c'])
    expect(again.broker.topicByName('t')?.partitions[0]?.next).toBe(3)
    expect(await again.broker.verifyLog()).toMatchObject({ ok: true })
  },
)
