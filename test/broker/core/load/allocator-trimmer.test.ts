// The overload test shows the effect on a broker's memory.

import { expect, it } from 'vitest'
import { AllocatorTrimmer, loadMallocTrim } from '../../../../broker/core/load/allocator-trimmer.ts'

const mib = 1 << 20

/** Each step has the RSS and what a trim would leave of it, in MiB. @returns the steps that trim */
function trimsOf(limitBytes: number, steps: readonly (readonly [number, number])[]): number[] {
  const trims: number[] = []
  let [index, rss, live] = [0, 0, 0]
  const trimmer = new AllocatorTrimmer(limitBytes, {
    rssBytes: () => rss * mib,
    trim: () => {
      trims.push(index)
      rss = live
    },
  })
  for (const step of steps) {
    ;[rss, live] = step
    trimmer.check()
    index++
  }
  return trims
}

it('trims only near the limit, and not again while live memory keeps the RSS high', () => {
  const steps = [
    [300, 100],
    [400, 390],
    [400, 390],
    [420, 200],
    [340, 200],
    [360, 200],
  ] as const
  expect(trimsOf(512 * mib, steps)).toEqual([1, 3, 5])
  expect(trimsOf(Number.POSITIVE_INFINITY, steps)).toEqual([])
})

it('finds malloc_trim exactly where glibc and node:ffi are', () => {
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } }
  const isAvailable =
    header.glibcVersionRuntime !== undefined && process.getBuiltinModule('node:ffi') !== undefined
  expect(isAvailable ? [0, 1] : [undefined]).toContain(loadMallocTrim()?.())
})
