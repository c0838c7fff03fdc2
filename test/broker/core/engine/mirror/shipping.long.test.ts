// A mirror's outages and trims.
//
// Areas: broker/start, broker/core/host, broker/core/maintenance/cleaner, loglets/mirror

import { beforeEach, expect, it } from 'vitest'
import type { RunningBroker } from '../../../../../broker/index.ts'
import { readAll, send, withClient } from '../../../../support/broker/cluster/storage-brokers.ts'
import {
  mirrored,
  shortenOutageWaits,
  untilMirrored,
  writeGarbage,
} from '../../../../support/broker/start/mirrored.ts'
import { shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

beforeEach(shortenDeletionGrace)

const problemsOf = ({ broker }: RunningBroker): string => broker.health().problems.join('\n')

it('an outage delays no ack, shows in health, and ends by itself', async () => {
  const { primary, setDown, start } = await mirrored('primary')
  setDown(true)
  const restoreWaits = shortenOutageWaits()
  await send(primary, 'a')
  await until(() => primary.broker.health().status === 'degraded')
  expect(problemsOf(primary)).toMatch(/the mirror s3:.* is \d+ s and \d+ B behind .*AccessDenied/)
  restoreWaits()
  setDown(false)
  await untilMirrored(primary)
  expect(primary.broker.health()).toMatchObject({ status: 'ok' })
  expect(await readAll(await start({ readOnly: true }))).toEqual(['a'])
})

it('with acks=both, an outage stops acks and reads until the mirror is paused', async () => {
  const { primary, setDown } = await mirrored('both', {}, broker => send(broker, 'a'))
  await withClient(primary, async client => {
    const producer = client.producer()
    await producer.send('t', { value: 'b' })
    setDown(true)
    const restoreWaits = shortenOutageWaits()
    let isAcked = false
    const sent = producer.send('t', { value: 'c' }).then(() => (isAcked = true))
    await until(() => problemsOf(primary).includes('run `logloom log mirror pause`'))
    expect(primary.broker.health().status).toBe('unavailable')
    expect([isAcked, primary.broker.topicByName('t')?.partitions[0]?.next]).toEqual([false, 2])
    await primary.broker.changeMirror({ action: 'pause' })
    await sent
    restoreWaits()
  })
  expect(problemsOf(primary)).toContain('logloom log mirror resume')
  setDown(false)
  await primary.broker.changeMirror({ action: 'resume' })
  await untilMirrored(primary)
})

it('a broker whose replay waits for the mirror names the flag that removes it', async () => {
  const { primary, setDown, startLocal, warnings } = await mirrored('both', {}, broker =>
    send(broker, 'a'),
  )
  const { id = '' } = primary.broker.describeMirror() ?? {}
  await primary.close()
  setDown(true)
  const restoreWaits = shortenOutageWaits()
  const waiting = startLocal({ data: primary.data })
  await until(() => warnings.join().includes(`--remove-mirror ${id}`))
  restoreWaits()
  setDown(false)
  await (await waiting).close()
  setDown(true)
  shortenOutageWaits()
  const without = await startLocal({ data: primary.data, removeMirror: id })
  expect([await readAll(without), without.broker.describeMirror()]).toEqual([['a'], undefined])
})

it('holds back the cleaner, and is trimmed in turn', async () => {
  // The default window would keep the deleted records for an hour.
  const settings = { reclaimBytesMin: 100_000, retentionCheckIntervalMs: 50, historyMs: 0 }
  const { primary, s3, warnings } = await mirrored('primary', settings)
  const { broker } = primary
  await broker.changeMirror({ action: 'pause' })
  await writeGarbage(primary, 3_000_000)
  await broker['engine'].trimmer.trimDeadPrefix()
  expect(broker.logBytes.total).toBeGreaterThan(3_000_000)
  await broker.changeMirror({ action: 'resume' })
  await until(() => broker.logBytes.total < 500_000)
  // Only whole blocks are deleted.
  await writeGarbage(primary, 200_000)
  await until(() => [...s3.objects.values()].reduce((sum, { length }) => sum + length, 0) < 500_000)
  expect(warnings).toEqual([])
})

it('a removed mirror continues where it was, and a destroyed one is reported and replaced', async () => {
  const { primary, s3, spec, start } = await mirrored('both', {}, broker => send(broker, 'a'))
  const { broker } = primary
  const { id } = broker.describeMirror() ?? {}
  await broker.changeMirror({ action: 'remove' })
  await send(primary, 'b')
  await broker.changeMirror({ action: 'start', spec: spec() })
  await untilMirrored(primary)
  expect(broker.describeMirror()).toMatchObject({ id, acks: 'primary' })
  s3.objects.clear()
  await until(async () => {
    await send(primary, 'c')
    return problemsOf(primary).includes('went back from version')
  })
  await broker.changeMirror({ action: 'remove' })
  await broker.changeMirror({ action: 'start', spec: spec('second') })
  await untilMirrored(primary)
  const drill = await start({ storage: spec('second'), readOnly: true })
  expect(await readAll(drill)).toEqual(await readAll(primary))
})
