// Scattered reads on a real file: what the monitor times, and how many of them compete with writes.

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { hungIoMs, IoMonitor } from '../../../loglets/file/io-monitor.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { type ReadRanges, rangeReadsMax, readRanges } from '../../../loglets/ports/read-ranges.ts'
import { ReadWorker } from '../../../loglets/ports/read-worker.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const ranges = Array.from({ length: 200 }, (_, i) => ({ at: 2 * i, length: 1 }))

/** As with a cold file, the worker leaves all ranges to the thread pool. */
async function setUp() {
  const path = temporaryDirectory()
  await writeFile(join(path, 'log'), new Uint8Array(400))
  const worker = vi.spyOn(ReadWorker.prototype, 'read').mockResolvedValue(undefined)
  const time = { now: 0 }
  const disk = nodeDisk(path)
  const io = new IoMonitor(disk, path, { ...nodeClock, now: () => time.now })
  const file = await io.disk.open('log')
  onTestFinished(async () => {
    vi.restoreAllMocks()
    vi.unstubAllEnvs()
    await file.close()
  })
  return { disk, file, io, time, worker }
}

it('times each range, so that a long call is not hung', async () => {
  const { disk, time } = await setUp()
  const inner = await disk.open('log')
  const read = inner.readRanges?.bind(inner) as ReadRanges
  const problems = new Set<string | undefined>()
  // One call per range, so that the time passes in a fixed order.
  const slowRead: ReadRanges = async (all, options) => {
    for (const range of all) {
      await read([range], options)
      time.now += hungIoMs / 10
      problems.add(io.problem)
    }
    return new Uint8Array(all.length)
  }
  const open = async () => Object.assign(inner, { readRanges: slowRead })
  const io = new IoMonitor({ ...disk, open }, '/a', { ...nodeClock, now: () => time.now })
  await readRanges(await io.disk.open('log'), ranges)
  await inner.close()
  expect([...problems]).toEqual([undefined])
})

it('reports a call whose read hangs', async () => {
  const { file, io, time, worker } = await setUp()
  let resume = (): void => {}
  worker.mockReturnValue(new Promise(resolve => (resume = () => resolve(undefined))))
  const reading = readRanges(file, ranges)
  time.now += hungIoMs
  expect(io.problem).toContain('the read of log has been pending for 5 s')
  resume()
  await reading
  expect(io.problem).toBeUndefined()
})

it('starts no reads while they are paused, and does not time their wait', async () => {
  const { file, io, time, worker } = await setUp()
  let resume = (): void => {}
  const probe = new Promise<void>(resolve => (resume = resolve))
  const paused = io.withoutReads(() => probe)
  const reading = Promise.all([readRanges(file, ranges), file.read(0, 1)])
  time.now += hungIoMs
  expect([io.pendingMs, worker.mock.calls.length]).toEqual([0, 0])
  resume()
  await Promise.all([paused, reading])
})

it('leaves most of the thread pool to writes, however many calls there are', async () => {
  vi.stubEnv('UV_THREADPOOL_SIZE', '32')
  const file = await (await setUp()).disk.open('log')
  const read = file.readRanges?.bind(file) as ReadRanges
  // Each call first asks the worker.
  let [started, active, most] = [0, 0, 0]
  const calls = Array.from({ length: 20 }, () =>
    read(ranges, {
      run: async start => {
        if (++started <= 20) return start()
        most = Math.max(most, ++active)
        return start().finally(() => active--)
      },
    }),
  )
  await Promise.all(calls)
  await file.close()
  expect(most).toBe(2 * rangeReadsMax)
})
