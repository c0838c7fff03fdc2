// A replay of sorted files: the size of its log reads, and what its read-ahead holds.

import { expect, it, onTestFinished, vi } from 'vitest'
import { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { ReadAheadBudget } from '../../../broker/core/load/read-ahead-budget.ts'
import type { PartitionState } from '../../../broker/core/state/topics/topics.ts'
import { startBroker } from '../../../broker/index.ts'
import { Replay } from '../../../broker/service/read/replay/replay.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { LogRunReads } from '../../../loglets/virtual-log/run-reads.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { untilSorted } from '../../support/broker/until-sorted.ts'
import { lowerKnobs } from '../../support/lower-knobs.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const partitions = 8
/** Each log entry has one batch of each partition. They take three files. */
const entries = 200
const batch = rawBatch([{ value: 'x'.repeat(200) }])
const offsets = Array.from({ length: entries }, (_, i) => i)

it('reads sorted batches ahead in few calls, and delivers all of them whatever happens to those', async () => {
  lowerKnobs({ 'sort.pollMs': 20, 'sort.idleMs': 200 })
  const options = { data: temporaryDirectory(), port: 0, tailCacheBytes: 0, canaryIntervalMs: 0 }
  await using running = await startBroker({ ...options, loglet: 'file,segment.bytes=200000' })
  const client = await RawClient.connect(running.url)
  onTestFinished(() => client.ws.terminate())
  await client.call('createTopic', { topic: 't', partitions })
  const batches = offsets.slice(0, partitions).map(partition => ({ topic: 't', partition, batch }))
  for (const _ of offsets) await client.call('publish', { batches })
  await untilSorted(running, 2)
  const readRuns = vi.spyOn(LogRunReads.prototype, 'readRuns')
  onTestFinished(() => readRuns.mockRestore())

  const { broker } = running
  const states = broker.topicByName('t')?.partitions as readonly PartitionState[]
  const expiries: (() => void)[] = []
  const expire = (): void => expiries.splice(0).forEach(fn => fn())
  const after = (_ms: number, fn: () => void) => (expiries.push(fn), () => {})
  const memory = new MemoryBudget(1 << 30, nodeClock)
  const readAhead = new ReadAheadBudget(memory, { after })
  const onInternalError = (error: unknown): never => expect.fail(String(error))
  const replay = new Replay({ broker, readAhead, timers: { after }, onInternalError }, () => 1)
  const open = (partition: number) => {
    const reader = replay.open(states[partition] as PartitionState, 0)
    const seen: number[] = []
    return async (end: number, onWait = (): void => {}): Promise<readonly number[]> => {
      while (seen.length < end) {
        const waiting = reader.prepare(entries, 2 * batch.length)
        if (waiting === undefined) {
          const { items, next } = await reader.read(seen.length, 2 * batch.length)
          seen.push(...items.map(({ offset }) => offset))
          reader.advance(next)
        } else {
          onWait()
          await waiting
        }
      }
      if (end === entries) reader.end()
      return seen
    }
  }

  expect(await open(0)(entries)).toEqual(offsets)
  expect(readRuns.mock.calls.length).toBeGreaterThan(0)
  expect(readRuns.mock.calls.length).toBeLessThan(12)
  await until(() => memory.heldOf('ahead') === 0)

  // A reader that stops holds its memory only until the reservation expires.
  const stopped = open(1)
  await stopped(2)
  expect(memory.heldOf('ahead')).toBeGreaterThan(0)
  expire()
  await until(() => memory.heldOf('ahead') === 0)
  expect(await stopped(entries)).toEqual(offsets)

  // The disk is so slow that each reservation expires during its read.
  expect(await open(2)(entries, expire)).toEqual(offsets)

  readRuns.mockRejectedValueOnce(new Error('transient I/O error'))
  expect(await open(3)(entries)).toEqual(offsets)

  const trimmed = open(4)
  await trimmed(2)
  await client.call('deleteRecords', { topic: 't', partition: 4, before: 5 })
  await expect(trimmed(4)).rejects.toMatchObject({ code: 'OFFSET_TRIMMED' })
  expire()
  await until(() => memory.heldOf('ahead') === 0)
})
