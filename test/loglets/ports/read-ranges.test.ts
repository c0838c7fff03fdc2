// Scattered reads on the real disk, where many ranges go to a worker thread, and on a file that has only `read`.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { open, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Worker } from 'node:worker_threads'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import type { DiskFile, FileRange } from '../../../loglets/ports/ports.ts'
import { readRanges } from '../../../loglets/ports/read-ranges.ts'
import { ReadWorker } from '../../../loglets/ports/read-worker.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const content = Buffer.from(Array.from({ length: 100_000 }, (_, i) => (i * i + (i >> 8)) % 251))
const rangesOf = (count: number, from: number): FileRange[] =>
  Array.from({ length: count }, (_, i) => ({ at: from + i * 100, length: (i * 7) % 90 }))
const expected = (ranges: readonly FileRange[]): Buffer =>
  Buffer.concat(ranges.map(({ at, length }) => content.subarray(at, at + length)))

const dir = suiteDirectory()
let file: DiskFile
beforeAll(async () => {
  await writeFile(join(dir, 'data'), content)
  file = await nodeDisk(dir).open('data')
})
afterAll(() => file.close())

describe.each([
  ['the Node disk', (): DiskFile => file],
  ['the fallback', (): DiskFile => ({ read: file.read.bind(file) }) as DiskFile],
])('%s', (_, fileOf) => {
  const check = async (ranges: readonly FileRange[]): Promise<void> =>
    expect(Buffer.compare(await readRanges(fileOf(), ranges), expected(ranges))).toBe(0)

  it('returns the ranges back to back, also for concurrent calls', async () => {
    await Promise.all([0, 1, 3, 8, 50, 900].map(count => check(rangesOf(count, count))))
  })

  it.each([4, 40])('stops at the end of the file, within %i ranges', count =>
    check(rangesOf(count, content.length - count * 50 - 5)),
  )
})

it('rejects with the error of a failed read', async () => {
  const invalid = [...rangesOf(20, 0), { at: -2, length: 1 }]
  await expect(readRanges(file, invalid)).rejects.toMatchObject({ code: 'ERR_OUT_OF_RANGE' })
})

it('reads in the worker, which leaves the ranges from a failed read on to the caller', async () => {
  const handle = await open(join(dir, 'data'))
  const ranges = [
    { at: 5, length: 10 },
    { at: -2, length: 1 },
    { at: 0, length: 1 },
  ]
  const read = await new ReadWorker().read(handle.fd, ranges, 12)
  await handle.close()
  expect(read?.count).toBe(1)
  expect(Buffer.from(read?.buffer as ArrayBuffer, 0, 10)).toEqual(content.subarray(5, 15))
})

it('leaves all reads to the caller, with a warning, once the worker is terminated', async () => {
  const handle = await open(join(dir, 'data'))
  const worker = new ReadWorker()
  const read = () => worker.read(handle.fd, [{ at: 0, length: 1 }], 1)
  const started = once(process, 'worker')
  expect((await read())?.count).toBe(1)
  const [thread] = (await started) as [Worker]
  const warned = once(process, 'warning')
  const exited = thread.terminate()
  await Promise.all([read(), exited])
  expect(await read()).toBeUndefined()
  expect(await warned).toMatchObject([{ message: expect.stringContaining('read worker') }])
  await handle.close()
})

it('withdraws the requests that wait behind a hung read', async () => {
  execFileSync('mkfifo', [join(dir, 'hung')])
  const [hung, healthy] = await Promise.all([
    open(join(dir, 'hung'), 'r+'),
    open(join(dir, 'data')),
  ])
  const worker = new ReadWorker()
  // A pipe can be read only at its current position.
  const first = worker.read(hung.fd, [{ at: -1, length: 1 }], 1)
  const read = () => worker.read(healthy.fd, [{ at: 1, length: 1 }], 1)
  expect(await read()).toBeUndefined()
  await hung.write('x')
  expect((await first)?.count).toBe(1)
  expect(new Uint8Array((await until(read)).buffer)[0]).toBe(content[1])
  await Promise.all([hung.close(), healthy.close()])
})
