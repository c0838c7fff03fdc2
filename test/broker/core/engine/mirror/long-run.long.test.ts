// A mirror after minutes of a broker's life: with tiered storage, in a long outage, and after a restore.
//
// Areas: loglets/mirror, broker/start

import { cp, rm } from 'node:fs/promises'
import { expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../../../broker/index.ts'
import {
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../../../support/broker/cluster/three-nodes.ts'
import { FakeTieredStorage } from '../../../../support/broker/core/maintenance/tiering/tiered-storage.ts'
import {
  mirrored,
  trimAll,
  untilMirrored,
  writeGarbage,
} from '../../../../support/broker/start/mirrored.ts'
import { takeOver } from '../../../../support/broker/start/take-over.ts'
import { errorResponse } from '../../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../../support/until.ts'

const fenced = { code: 'NODE_FENCED' }
const large = 'x'.repeat(100_000)

/** Its first segment is in tiered storage and stays live, so the log is never trimmed. */
async function tiered(): ReturnType<typeof mirrored> {
  const { engines } = new FakeTieredStorage()
  const settings = { tierTo: 'cheap://store', tierAfterMs: 1000, retentionCheckIntervalMs: 200 }
  // The default window would keep the segments that tiering frees.
  const setup = await mirrored('primary', { ...settings, engines, historyMs: 0 })
  await withClient(setup.primary, client =>
    client.producer({ compressionType: 'none' }).send('t', { value: large }),
  )
  await until(() => bytesOf(setup.primary, spec => spec === settings.tierTo) > large.length)
  return setup
}

function bytesOf({ broker }: RunningBroker, isCounted = (_spec: string): boolean => true): number {
  const { segments } = broker.describeLog()
  return segments.reduce((sum, { spec, bytes }) => sum + (isCounted(spec) ? bytes : 0), 0)
}

/** The log keeps the mirror's last entry, so a later one must be in another segment. */
async function seal({ broker }: RunningBroker): Promise<void> {
  await broker.switchLog('file')
}

it('deletes the segments that tiering has deleted, and can still be promoted', async () => {
  const { primary, s3, start, warnings } = await tiered()
  const mirrorBytes = (): number =>
    [...s3.objects.values()].reduce((sum, { length }) => sum + length, 0)
  await writeGarbage(primary, 3_000_000)
  await seal(primary)
  await send(primary, 'b')
  await until(() => bytesOf(primary) < 1_000_000 && mirrorBytes() < 1_000_000)
  expect(primary.broker.describeLog().trim).toBeLessThan(20)
  expect(warnings).toEqual([])
  await primary.close()
  expect(await readAll(await start({ promote: true }))).toEqual([large, 'b'])
})

it('tiering deletes no segment that it lacks', async () => {
  const { primary, warnings } = await tiered()
  await primary.broker.changeMirror({ action: 'pause' })
  await writeGarbage(primary, 3_000_000)
  await seal(primary)
  await send(primary, 'b')
  await until(() => bytesOf(primary, spec => spec.startsWith('cheap')) > 3_000_000)
  await primary.broker.changeMirror({ action: 'resume' })
  await untilMirrored(primary)
  await until(() => bytesOf(primary) < 1_000_000)
  expect(warnings).toEqual([])
})

it('with acks=both, the broker stays ready in an outage', async () => {
  const { primary, setDown } = await mirrored('both', {}, broker => send(broker, 'a'))
  await withClient(primary, async client => {
    setDown(true)
    const sent = client.producer().send('t', { value: 'b' })
    await until(() => primary.broker['engine'].applier.stalledMs > 10_500)
    expect([primary.broker.health().status, primary.broker.isReady]).toEqual(['unavailable', true])
    await primary.broker.changeMirror({ action: 'pause' })
    await sent
  })
})

it('so do the nodes of a cluster', async () => {
  const { s3, spec } = await storageBrokers()
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll()
  const brokers = [...nodes.running.values()].map(({ broker }) => broker)
  const first = nodes.running.get('n1') as RunningBroker
  await first.broker.changeMirror({ action: 'start', spec: spec(), acks: 'both' })
  for (const node of nodes.running.values()) await untilMirrored(node)
  s3.before = () => errorResponse(403, 'AccessDenied')
  const sent = send(first, 'a')
  await until(() => brokers.every(broker => broker['engine'].applier.stalledMs > 10_500))
  expect(brokers.map(({ isReady }) => isReady)).toEqual([true, true, true])
  await first.broker.changeMirror({ action: 'pause' })
  await sent
})

/** A backup of the primary's directory, which lacks the mirror's last record. */
async function withBackup(): Promise<
  Awaited<ReturnType<typeof mirrored>> & { readonly data: string }
> {
  const setup = await mirrored('primary', {}, broker => send(broker, 'a'))
  const { primary, root, startLocal } = setup
  await primary.close()
  const data = `${root}/backup`
  await cp(primary.data, data, { recursive: true })
  const original = await startLocal({ data: primary.data })
  await send(original, 'b')
  await original.close()
  await rm(primary.data, { recursive: true })
  return { ...setup, data }
}

const untilDiverged = ({ broker }: RunningBroker): Promise<unknown> =>
  until(() => broker.describeMirror()?.state === 'diverged')

it('a restored log that was trimmed past it does not overwrite it', async () => {
  const { data, start, startLocal } = await withBackup()
  const copy = await startLocal({ data })
  for (let i = 0; i < 20; i++) await send(copy, 'other')
  await trimAll(copy)
  await copy.close()
  await takeOver(data)
  await untilDiverged(await startLocal({ data }))
  expect(await readAll(await start({ readOnly: true }))).toEqual(['a', 'b'])
})

it('a directory that was moved continues it, also after a later trim past it', async () => {
  const { primary, root, start, startLocal } = await mirrored('primary', {}, broker =>
    send(broker, 'a'),
  )
  await primary.close()
  const data = `${root}/moved`
  await cp(primary.data, data, { recursive: true })
  await takeOver(data)
  const moved = await startLocal({ data })
  await untilMirrored(moved)
  await moved.broker.changeMirror({ action: 'pause' })
  await trimAll(moved)
  await send(moved, 'b')
  await moved.broker.changeMirror({ action: 'resume' })
  await untilMirrored(moved)
  expect(await readAll(await start({ readOnly: true }))).toEqual(['b'])
})

it('its promotion fences a copy of the directory', async () => {
  const { data, start, startLocal } = await withBackup()
  await start({ promote: true })
  await expect(startLocal({ data })).rejects.toMatchObject(fenced)
})

it.each(['running', 'stopped'])(
  'its promotion fences a diverged primary that is %s',
  async state => {
    const { data, start, startLocal } = await withBackup()
    await takeOver(data)
    const restored = await startLocal({ data })
    await untilDiverged(restored)
    if (state === 'stopped') await restored.close()
    await start({ promote: true })
    if (state === 'running') {
      await send(restored, 'c')
      await until(() => restored.fatal.length > 0)
      expect(restored.fatal).toMatchObject([fenced])
      await restored.close()
    }
    await expect(startLocal({ data })).rejects.toMatchObject(fenced)
  },
)
