// One node's state store and checkpoints, with a workload shaped like the batch index and a model of each position.

import { expect } from 'vitest'
import { Checkpointer } from '../../../../../broker/core/engine/checkpoints/checkpointer.ts'
import { restoreCheckpoint } from '../../../../../broker/core/state/checkpoint.ts'
import {
  checkpointName,
  checkpointsIn,
} from '../../../../../broker/core/state/checkpoints/files.ts'
import type { CheckpointSizes } from '../../../../../broker/core/state/checkpoints/incremental.ts'
import { readManifest } from '../../../../../broker/core/state/checkpoints/manifest.ts'
import { TrackedStore } from '../../../../../broker/core/state/checkpoints/tracked-store.ts'
import {
  allKeys,
  batchKey,
  metaKey,
  partitionKey,
} from '../../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'
import { encodeOps } from '../../../../../broker/core/state/store/op-codec.ts'
import type { StateStore, StoreOp } from '../../../../../broker/core/state/store/store.ts'
import type { Disk } from '../../../../../loglets/ports/ports.ts'
import { crc32 } from '../../../../../wire/bytes/crc32.ts'
import { SimDisk } from '../../../../simulation/sim-disk.ts'
import { writeFullCheckpoint } from '../../../../support/broker/core/old-formats.ts'

export const dir = 'c'
export const sizes: CheckpointSizes = { fileBytes: 2048, sweepBytesMin: 512 }
export const partitions = 4
const blockBytes = 200

export class CheckpointNode {
  readonly disk = new SimDisk()
  /** Gets the same commits as `store`, without tracking. */
  readonly model = new MemoryStore()
  readonly inner: StateStore
  readonly warnings: string[] = []
  /** Rows read from the store while commits were paused, and bytes moved to and from data files. */
  readonly counts = { pausedRows: 0, written: 0, read: 0 }
  /** Runs whenever a checkpoint yields without pausing commits. */
  meanwhile: () => Promise<void> = async () => {}
  store: TrackedStore
  checkpointer: Checkpointer
  applied = 0
  private readonly digests = new Map<number, number>()
  private isPaused = false
  private firstBlock = 0
  private nextBlock = 0

  constructor(inner: StateStore = new MemoryStore()) {
    this.inner = inner
    const get = inner.get.bind(inner)
    const range = inner.range.bind(inner)
    inner.get = key => {
      if (this.isPaused) this.counts.pausedRows++
      return get(key)
    }
    inner.range = keys => {
      const rows = range(keys)
      if (this.isPaused) this.counts.pausedRows += rows.length
      return rows
    }
    this.store = new TrackedStore(inner, queueMicrotask)
    this.checkpointer = this.newCheckpointer()
  }

  /** Forgets what is only in memory. */
  restart(): void {
    this.store = new TrackedStore(this.inner, queueMicrotask)
    this.checkpointer = this.newCheckpointer()
  }

  /** Commits the operations at the next position. */
  async commit(ops: readonly StoreOp[]): Promise<void> {
    const all = [...ops, this.put(metaKey, 4)]
    await this.store.commit(all)
    await this.model.commit(all)
    this.applied++
  }

  /** In each partition, rewrites the last block, adds `added` blocks and removes the oldest `removed`. */
  advance(added: number, removed = added): Promise<void> {
    const ops: StoreOp[] = []
    this.firstBlock += removed
    for (let p = 0; p < partitions; p++) {
      for (let n = Math.max(0, this.nextBlock - 1); n < this.nextBlock + added; n++)
        ops.push(this.put(batchKey(1, p, n), blockBytes))
      ops.push(this.put(partitionKey(1, p), 16))
      const high = batchKey(1, p, this.firstBlock - 1)
      if (removed > 0) ops.push({ type: 'deleteRange', low: batchKey(1, p, 0), high })
    }
    this.nextBlock += added
    return this.commit(ops)
  }

  /** A value that differs at each position. */
  put(key: Uint8Array, bytes: number): StoreOp {
    return { type: 'put', key, value: Buffer.alloc(bytes, `${this.applied},`) }
  }

  /** Writes a checkpoint. @returns what it cost */
  async checkpoint(): Promise<CheckpointNode['counts']> {
    Object.assign(this.counts, { pausedRows: 0, written: 0, read: 0 })
    await this.checkpointer.write()
    return { ...this.counts }
  }

  async writeFormat1(): Promise<void> {
    this.digests.set(this.applied, crc32(contentOf(this.model)))
    await writeFullCheckpoint(this.disk, dir, this.inner, this.applied)
  }

  get liveBytes(): number {
    return contentOf(this.model).length
  }

  get diskBytes(): number {
    return this.disk.paths().reduce((sum, path) => sum + this.disk.content(path).length, 0)
  }

  /** Paths of the newest checkpoint's data files, oldest first. */
  async dataFiles(): Promise<readonly string[]> {
    return filesOf(this.disk, (await checkpointsIn(this.disk, dir)).at(-1) as number)
  }

  /** Restores from `disk`, and compares the result with the model at that position. @returns the position */
  async expectRestorable(disk: Disk = this.disk): Promise<number | undefined> {
    const restored = new MemoryStore()
    const applied = await restoreCheckpoint(disk, dir, restored)
    if (applied !== undefined) expect(crc32(contentOf(restored))).toBe(this.digests.get(applied))
    return applied
  }

  private newCheckpointer(): Checkpointer {
    const ignore = (): void => {}
    const warn = (_: unknown, message: string): void => void this.warnings.push(message)
    return new Checkpointer({
      disk: this.countingDisk(),
      store: this.store,
      checkpointsDir: dir,
      checkpointSizes: sizes,
      logger: { info: ignore, warn, error: warn },
      defer: next => (this.isPaused ? queueMicrotask(next) : void this.meanwhile().then(next)),
      persister: {
        whilePaused: async work => {
          this.digests.set(this.applied, crc32(contentOf(this.model)))
          this.isPaused = true
          try {
            return await work(this.applied)
          } finally {
            this.isPaused = false
          }
        },
      },
    })
  }

  private countingDisk(): Disk {
    const { disk, counts } = this
    const open: Disk['open'] = async (path, options) => {
      if (!this.isPaused) await this.meanwhile()
      const file = await disk.open(path, options)
      if (!path.includes('.data')) return file
      return {
        ...file,
        write: (buffers, at) => {
          for (const { length } of buffers) counts.written += length
          return file.write(buffers, at)
        },
        read: async (at, length) => {
          const bytes = await file.read(at, length)
          counts.read += bytes.length
          return bytes
        },
      }
    }
    return {
      open,
      list: path => disk.list(path),
      mkdir: path => disk.mkdir(path),
      exists: path => disk.exists(path),
      rename: (from, to) => disk.rename(from, to),
      remove: path => disk.remove(path),
      syncDir: path => disk.syncDir(path),
    }
  }
}

/** A node with `blocks` blocks in each partition, and a full checkpoint. */
export async function nodeWith(blocks: number): Promise<CheckpointNode> {
  const node = new CheckpointNode()
  await node.advance(blocks, 0)
  await node.checkpoint()
  return node
}

/** Checks that the disk has at most two checkpoints, their data files, and nothing else. */
export async function expectNoGarbage(disk: SimDisk): Promise<void> {
  const needed = new Set<string>()
  for (const applied of (await checkpointsIn(disk, dir)).slice(-2))
    for (const path of [`${dir}/${checkpointName(applied)}`, ...(await filesOf(disk, applied))])
      needed.add(path)
  expect(disk.paths()).toEqual([...needed].sort())
}

async function filesOf(disk: Disk, applied: number): Promise<readonly string[]> {
  const manifest = await readManifest(disk, `${dir}/${checkpointName(applied)}`)
  return manifest?.files.map(({ name }) => `${dir}/${name}`) ?? []
}

function contentOf(store: StateStore): Uint8Array {
  return encodeOps(store.range(allKeys).map(([key, value]) => ({ type: 'put', key, value })))
}
