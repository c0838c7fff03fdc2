// The mirror of a running broker: its commands, reseeding, and the logs that it must not accept.

import { cp, rm } from 'node:fs/promises'
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import type { RunningBroker } from '../../../../../broker/index.ts'
import { VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import {
  copyPrefix,
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import {
  mirrored,
  shortenOutageWaits,
  trimAll,
  untilMirrored,
} from '../../../../support/broker/start/mirrored.ts'
import { takeOver } from '../../../../support/broker/start/take-over.ts'
import { shortenDeletionGrace } from '../../../../support/lower-knobs.ts'
import { until } from '../../../../support/until.ts'

beforeEach(shortenDeletionGrace)

const problemsOf = ({ broker }: RunningBroker): string => broker.health().problems.join('\n')

it('starts on a trimmed log, and follows switches, fillers and restarts', async () => {
  const { primary, start, startLocal } = await mirrored('primary', {}, trimAll)
  expect(primary.broker.describeLog().trim).toBeGreaterThan(0)
  const values = ['striped:4:file', 'file']
  for (const spec of values) {
    await primary.broker.switchLog(spec)
    await send(primary, spec)
  }
  await primary.close()
  const restarted = await startLocal({ data: primary.data })
  await send(restarted, 'last')
  // A graceful stop waits for the mirror.
  await restarted.close()
  expect(await readAll(await start({ promote: true }))).toEqual([...values, 'last'])
})

it.each([
  [1 << 20, false],
  [0, true],
])(
  'with a tail cache of %i bytes, it reads new entries from the log: %s',
  async (tailCacheBytes, isRead) => {
    const { primary, start } = await mirrored('primary', { tailCacheBytes }, broker =>
      send(broker, 'a'),
    )
    // This also ships any heartbeat from before the mirror.
    await send(primary, 'b')
    await untilMirrored(primary)
    const readNext = vi.spyOn(VirtualLog.prototype, 'readNext')
    onTestFinished(() => readNext.mockRestore())
    await send(primary, 'c')
    await untilMirrored(primary)
    expect(readNext.mock.calls.length > 0).toBe(isRead)
    expect(await readAll(await start({ readOnly: true }))).toEqual(['a', 'b', 'c'])
  },
)

it('after a trim past it, it keeps its last copy until it is seeded again', async () => {
  const { primary, s3, start } = await mirrored('primary', {}, broker => send(broker, 'old'))
  await primary.broker.changeMirror({ action: 'pause' })
  await trimAll(primary)
  await send(primary, 'new')
  s3.before = ({ key, method }) =>
    method === 'PUT' && key.includes('checkpoint-') ? 'drop' : undefined
  await primary.broker.changeMirror({ action: 'resume' })
  await until(() => problemsOf(primary).includes('is being seeded again'))
  // The entries have caught up, but are useless without the checkpoint.
  await until(() => {
    const { lagBytes, lagMs = 0 } = primary.broker.describeMirror() ?? {}
    return lagBytes === 0 && lagMs > 300
  })
  expect(await readAll(await start({ readOnly: true }))).toEqual(['old'])
  s3.before = () => undefined
  await untilMirrored(primary)
  expect(await readAll(await start({ readOnly: true }))).toEqual(['new'])
})

it('neither a copy of the directory nor a restored one overwrites it', async () => {
  const { primary, root, s3, start, startLocal } = await mirrored('primary', {}, broker =>
    send(broker, 'a'),
  )
  await primary.close()
  const data = `${root}/backup`
  await cp(primary.data, data, { recursive: true })
  const original = await startLocal({ data: primary.data })
  await send(original, 'b')
  await original.close()
  await rm(primary.data, { recursive: true })
  s3.requests.length = 0
  const restoreWaits = shortenOutageWaits()
  const copy = await startLocal({ data })
  await until(() => problemsOf(copy).includes('logloom log takeover'))
  for (let i = 0; i < 5; i++) await send(copy, 'other')
  await copy.close()
  restoreWaits()
  await takeOver(data)
  const restored = await startLocal({ data })
  await until(() => restored.broker.describeMirror()?.state === 'diverged')
  expect(problemsOf(restored)).toContain('has entries that this log lacks')
  expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  expect(await readAll(await start({ readOnly: true }))).toEqual(['a', 'b'])
})

it('a log that is restored from before a handover ends the synchronous mode', async () => {
  const { primary, root, start, startLocal } = await mirrored('primary')
  await primary.close()
  const data = `${root}/backup`
  await cp(primary.data, data, { recursive: true })
  const original = await startLocal({ data: primary.data })
  await withClient(original, client => client.admin().handOverToMirror())
  await send(original, 'a')
  await original.close()
  await rm(primary.data, { recursive: true })
  await takeOver(data)
  const restored = await startLocal({ data })
  await until(() => restored.broker.describeMirror()?.state === 'diverged')
  const { broker } = await start({ promote: true })
  expect(broker.topicByName('t')?.partitions[0]?.next).toBe(1 + 2 ** 32)
})

it('rejects other addresses, other logs, and loglets that can lose entries', async () => {
  const setup = await mirrored('primary')
  const { primary, spec, start, startLocal } = setup
  copyPrefix(setup, 'copy')
  const failure = (code: string, text: string) => ({ code, message: expect.stringContaining(text) })
  for (const weak of ['memory', 'file,sync=100ms'])
    await expect(primary.broker.switchLog(weak)).rejects.toMatchObject(
      failure('INVALID_SPEC', 'can lose'),
    )
  await expect(primary.broker.switchLog(spec())).rejects.toMatchObject(
    failure('INVALID_SPEC', 'the mirror'),
  )
  const plain = await start({ storage: spec('plain') })
  const [other, unsynced] = [await startLocal(), await startLocal({ loglet: 'file,sync=100ms' })]
  const cases = [
    [primary, spec('second'), 'INVALID_REQUEST', 'has the mirror'],
    [other, spec(), 'INVALID_REQUEST', 'holds another log'],
    [other, spec('plain'), 'INVALID_REQUEST', 'holds another log'],
    [other, spec('copy'), 'INVALID_REQUEST', 'a mirror that was written to'],
    [other, 'file', 'INVALID_SPEC', 'not a bucket'],
    [other, 's3://X', 'INVALID_SPEC', 'bucket name'],
    [plain, spec('plain'), 'INVALID_REQUEST', 'the log itself uses'],
    [unsynced, spec('second'), 'INVALID_REQUEST', 'can lose entries'],
  ] as const
  for (const [{ broker }, address, code, text] of cases)
    await expect(broker.changeMirror({ action: 'start', spec: address })).rejects.toMatchObject(
      failure(code, text),
    )
})

it('mirrors a log that is in a bucket itself, whose copies have no mirror', async () => {
  const setup = await storageBrokers()
  const { spec, start } = setup
  const primary = await start()
  await primary.broker.changeMirror({ action: 'start', spec: spec('second'), acks: 'both' })
  await untilMirrored(primary)
  await send(primary, 'a')
  await primary.close()
  copyPrefix(setup, 'copy')
  for (const options of [{ readOnly: true }, { storage: spec('copy') }])
    expect((await start(options)).broker.describeMirror()).toBeUndefined()
  await send(await start(), 'b')
  expect(await readAll(await start({ storage: spec('second'), promote: true }))).toEqual(['a', 'b'])
})

it('keeps the admission window as wide as for a bucket, but only while acks wait for the mirror', async () => {
  const { primary } = await mirrored('both')
  const { broker } = primary
  expect(broker.saturatingBytes).toBeGreaterThanOrEqual(32 << 20)
  await broker.changeMirror({ action: 'pause' })
  expect(broker.saturatingBytes).toBe(0)
})
