// LMDB never hits a full disk, because its file is preallocated for each commit.

import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { array, assert, constantFrom, integer, property, record } from 'fast-check'
import { open, type RootDatabase } from 'lmdb'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  measureCommit,
  pagesNeeded,
  type TreePages,
} from '../../../../broker/core/state/store/file-preallocator.ts'
import { allKeys } from '../../../../broker/core/state/store/keys.ts'
import {
  openLmdbStore,
  opsPerTransactionMax,
} from '../../../../broker/core/state/store/lmdb-store.ts'
import { canMount } from '../../../support/can-mount.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

let directory: string

beforeEach(() => {
  directory = temporaryDirectory()
})

const keyOf = (n: number, length = 12): Buffer => Buffer.from(String(n).padStart(length, 'k'))

describe('the space preallocated for a commit', () => {
  it('is never less than LMDB uses', async () => {
    const commits = array(
      record({
        keys: constantFrom(1, 10, 100, 2000),
        among: constantFrom(50, 5000, 1_000_000),
        keyBytes: constantFrom(12, 12, 1040, 1537),
        valueBytes: constantFrom(8, 100, 400, 1500, 2100, 8190, 9000),
        deleteEvery: constantFrom(2, 5, 1000),
        factor: integer({ min: 1, max: 10_007 }),
      }),
      { minLength: 1, maxLength: 12 },
    )
    let run = 0
    const check = property(commits, async steps => {
      const path = join(directory, String(run++))
      const db: RootDatabase<Uint8Array, Uint8Array> = open({
        path,
        encoding: 'binary',
        keyEncoding: 'binary',
        eventTurnBatching: false,
      })
      const stats = (): TreePages & { lastPageNumber: number } =>
        db.getStats() as TreePages & { lastPageNumber: number }
      for (const { keys, among, keyBytes, valueBytes, deleteEvery, factor } of steps) {
        const puts = Array.from({ length: keys }, (_, i) =>
          keyOf((i * 7919 * factor) % among, keyBytes),
        )
        const value = Buffer.alloc(valueBytes)
        const before = stats()
        const preallocator = pagesNeeded(
          measureCommit(
            puts.map(key => ({ type: 'put', key, value })),
            before.pageSize,
          ),
          before,
        )
        await db.batch(() => {
          for (const [i, key] of puts.entries())
            if (i % deleteEvery === 1) void db.remove(key)
            else void db.put(key, value)
        })
        await db.flushed
        expect(stats().lastPageNumber - before.lastPageNumber).toBeLessThanOrEqual(preallocator)
      }
      await db.close()
      rmSync(path, { recursive: true })
    })
    await assert(check, { numRuns: 40 })
  })
})

describe.skipIf(!canMount)('a store on a full disk (needs root, to mount a small tmpfs)', () => {
  let mount: string

  beforeEach(() => {
    mount = join(directory, 'small')
    mkdirSync(mount)
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=12m', 'tmpfs', mount])
  })

  afterEach(() => {
    execFileSync('umount', ['-l', mount])
  })

  it('fails before LMDB writes, and recovers when there is space', async () => {
    const path = join(mount, 'state')
    const store = await openLmdbStore(path)
    const ballast = join(mount, 'ballast')
    const put = (n: number, bytes: number) =>
      ({ type: 'put', key: keyOf(n), value: new Uint8Array(bytes).fill(n) }) as const
    await store.commit([put(1, 10)])
    const { bavail, bsize } = statfsSync(mount)
    writeFileSync(ballast, Buffer.alloc(bavail * bsize))
    let stored = 1
    let refused = 0
    while (refused < 20)
      try {
        await store.commit([put(stored + 1, 50_000)])
        stored++
      } catch (error) {
        expect(error).toMatchObject({ code: 'ENOSPC' })
        refused++
      }
    // Space that was preallocated earlier is used up first.
    expect(stored).toBeGreaterThan(1)
    await expect(store.clear()).resolves.toBeUndefined()
    await store.commit([put(1, 10)])
    rmSync(ballast)
    await store.commit([put(2, 500_000)])
    await store.close()
    const again = await openLmdbStore(path)
    expect(again.get(keyOf(1))).toEqual(Buffer.alloc(10, 1))
    expect(again.get(keyOf(2))?.length).toBe(500_000)
    expect(statSync(join(path, 'data.mdb')).size).toBeGreaterThan(1 << 20)
    await again.close()
  })

  it('completes a retried large commit, regardless of where the disk filled up', async () => {
    const store = await openLmdbStore(join(mount, 'state'))
    const ballast = join(mount, 'ballast')
    const ops = Array.from(
      { length: 2 * opsPerTransactionMax },
      (_, n) => ({ type: 'put', key: keyOf(n), value: new Uint8Array(40).fill(n) }) as const,
    )
    let refused = 0
    const { bavail, bsize } = statfsSync(mount)
    // Leave more free space each time.
    for (let left = 0; ; left += 500_000) {
      writeFileSync(ballast, Buffer.alloc(Math.max(0, bavail * bsize - left)))
      try {
        await store.commit(ops)
        break
      } catch (error) {
        expect(error).toMatchObject({ code: 'ENOSPC' })
        refused++
      }
    }
    expect(refused).toBeGreaterThan(1)
    rmSync(ballast)
    await store.close()
    const again = await openLmdbStore(join(mount, 'state'))
    const rows = again.range(allKeys)
    expect(rows.length).toBe(ops.length)
    const numberOf = (key: Uint8Array): number =>
      Number(String(Buffer.from(key)).replaceAll('k', ''))
    expect(rows.every(([key, value]) => value[0] === (numberOf(key) & 255))).toBe(true)
    await again.close()
  })
})
