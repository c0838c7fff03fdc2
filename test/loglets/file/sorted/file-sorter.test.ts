// When the sorter runs, in simulated time.

import { expect, it } from 'vitest'
import { position } from '../../../../loglets/contract.ts'
import type { FileLoglet } from '../../../../loglets/file/file-loglet.ts'
import { dataDirId, LogDir } from '../../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../../../loglets/file/log-dirs-provider.ts'
import { FileSorter } from '../../../../loglets/file/sorted/file-sorter.ts'
import { sortFile } from '../../../../loglets/file/sorted/sort-file.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { Process, World } from '../../../simulation/world.ts'
import { drawEntry, hex, id, paramsOf, readAll, splitAt } from './keyed-log.ts'

interface Setup {
  readonly clock: Process
  readonly disk: SimDisk
  readonly dir: LogDir
  readonly loglet: FileLoglet
  readonly sorter: FileSorter
  /** What the sorter and the disk see. */
  readonly host: { isEnabled: boolean; isBusy: boolean; diskMs: number; onSort: () => void }
  readonly errors: string[]
  /** Appends until so many more files are full. */
  readonly fill: (files: number) => Promise<void>
  readonly append: () => Promise<unknown>
}

/** Ends with a check of all entries. */
function withSorter(test: (setup: Setup) => Promise<void>, disk = new SimDisk()): Promise<void> {
  const world = new World(1)
  return world.run(async () => {
    const clock = new Process(world)
    const host = { isEnabled: true, isBusy: false, diskMs: 1, onSort: () => {} }
    await disk.mkdir('loglets')
    const delayed = clock.disk(disk, () => host.diskMs)
    const dir = new LogDir({ id: dataDirId, path: '/data', disk: delayed, clock })
    const dirs = new LogDirs(dir)
    const loglet = await new LogDirsProvider({ dirs, clock }).create(id, paramsOf(8192))
    const errors: string[] = []
    const sorter = new FileSorter({
      dirs,
      clock,
      windowBytes: 1 << 20,
      isEnabled: () => host.isEnabled,
      isBusy: () => host.isBusy,
      split: splitAt(0),
      sortFile: (source, target, request) => {
        host.onSort()
        return sortFile(source, target, request, splitAt(0))
      },
      onError: (_, { message }) => errors.push(message),
    })
    const entries: Uint8Array[] = []
    const append = (): Promise<unknown> => {
      const entry = drawEntry(world.rng)
      entries.push(entry)
      return loglet.append([entry])
    }
    const fill = async (files: number): Promise<void> => {
      const count = loglet.fileNames.length + files
      while (loglet.fileNames.length < count) await append()
    }
    const stop = new AbortController()
    const running = sorter.run(stop.signal)
    await test({ clock, disk, dir, loglet, sorter, host, errors, fill, append })
    stop.abort()
    await running
    expect((await readAll(loglet)).slice(loglet.trimPoint)).toEqual(
      entries.slice(loglet.trimPoint).map(hex),
    )
    await loglet.close()
  }, 10_000_000)
}

it.each([
  ['it is turned off', { isEnabled: false }, 0],
  ['the process is busy', { isBusy: true }, 3 * 8192],
])('waits while %s', (_, condition, backlogBytes) =>
  withSorter(async ({ clock, dir, fill, host, sorter }) => {
    Object.assign(host, condition)
    await fill(3)
    await clock.sleep(60_000)
    expect([sorter.writtenBytes, dir.sortBacklogBytes]).toEqual([0, backlogBytes])
    Object.assign(host, { isEnabled: true, isBusy: false })
    await clock.sleep(3000)
    expect([sorter.outcomes.sorted, dir.sortBacklogBytes]).toEqual([3, 0])
  }),
)

it('sorts beside steady appends, but not while they queue for the disk', () =>
  withSorter(async ({ clock, fill, host, sorter }) => {
    await fill(40)
    expect(sorter.outcomes.sorted).toBeGreaterThan(5)
    await clock.sleep(5000)
    const before = sorter.outcomes.sorted
    host.diskMs = 100
    await fill(5)
    expect(sorter.outcomes.sorted).toBe(before)
    await clock.sleep(30_000)
    expect(sorter.outcomes.sorted).toBe(before + 5)
  }))

it('gives up a sort that stays paused, so that it holds no space', () =>
  withSorter(async ({ clock, disk, errors, fill, host, sorter }) => {
    const hasCopy = (): boolean => disk.paths().some(path => path.endsWith('.tmp'))
    host.onSort = () => {
      host.isBusy = true
    }
    await fill(1)
    await clock.sleep(3000)
    expect(hasCopy()).toBe(true)
    await clock.sleep(10_000)
    expect([hasCopy(), sorter.outcomes.failed, errors]).toEqual([false, 0, []])
  }))

it('does not start on a disk that is nearly full', () =>
  withSorter(
    async ({ clock, dir, disk, fill, host, sorter }) => {
      host.isEnabled = false
      await fill(1)
      await dir.refresh()
      disk.otherBytes = dir.capacity - 10_000
      await dir.refresh()
      host.isEnabled = true
      await clock.sleep(5000)
      expect([dir.state, sorter.writtenBytes]).toEqual(['online', 0])
      disk.otherBytes = 0
      await dir.refresh()
      await clock.sleep(5000)
      expect(sorter.outcomes.sorted).toBe(1)
    },
    new SimDisk(1 << 20),
  ))

it('skips the files that trims will delete within five minutes', () =>
  withSorter(async ({ clock, dir, fill, host, loglet, sorter }) => {
    host.isBusy = true
    await fill(20)
    const firsts = loglet.fileNames.map(name => Number.parseInt(name, 10))
    // One file a minute.
    for (const first of firsts.slice(1, 8)) {
      await clock.sleep(60_000)
      await loglet.prefixTrim(position(first))
    }
    host.isBusy = false
    await clock.sleep(5000)
    expect(dir.sortBacklogBytes).toBe(0)
    expect(sorter.outcomes.sorted).toBeGreaterThanOrEqual(7)
    expect(loglet.sortable.sorted[0]?.[0]).toBeGreaterThanOrEqual(firsts[11] as number)
  }))

it('closes and sorts an open file once it is idle, and then continues in a new one', () =>
  withSorter(async ({ append, clock, loglet, sorter }) => {
    for (let i = 0; i < 20; i++) {
      await append()
      await clock.sleep(3000)
    }
    expect(loglet.fileNames).toHaveLength(1)
    await clock.sleep(15_000)
    expect([sorter.outcomes.sorted, loglet.sortable.sorted]).toEqual([1, [[0, 20]]])
    await append()
    await clock.sleep(60_000)
    expect(loglet.fileNames).toHaveLength(2)
  }))

it('reports a file that fails, sorts the others, and retries it later', () =>
  withSorter(async ({ clock, errors, fill, host, sorter }) => {
    host.onSort = () => {
      host.onSort = () => {}
      throw new Error('the thread has crashed')
    }
    await fill(3)
    await clock.sleep(2000)
    expect([errors, sorter.outcomes.sorted]).toEqual([['the thread has crashed'], 2])
    await clock.sleep(30_000)
    expect(sorter.outcomes).toMatchObject({ sorted: 3, failed: 1 })
  }))
