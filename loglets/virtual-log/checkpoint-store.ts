// Stores checkpoints on a storage backend, as loglets that the chain refers to (architecture.md 5.2).
//
//   reserve ──► create ──► append the new files ──► seal ──► read back ──► record in the chain
//
// The record replaces the older of the two kept checkpoints. It fails if the reservation was revoked, if a newer
// checkpoint was recorded first, or if a loglet whose files it shares has been dropped, so processes may race. Nothing
// is deleted here: loglets that are no longer needed become garbage in the chain (chain-notes.ts).

import { abortable, linkSignals } from '../../wire/async/abortable.ts'
import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import { addCheckpoint, ChainConflictError, dropCheckpoints } from '../chain.ts'
import { type CheckpointRecord, type Extent, ownLogletOf } from '../checkpoint-record.ts'
import type { Loglet } from '../contract.ts'
import type { ChainView } from './chain-view.ts'
import {
  type CheckpointIndex,
  decodeIndex,
  ExtentWriter,
  encodeIndex,
  readExtent,
  type StoredFile,
} from './checkpoint-loglet.ts'
import { chainAnnotated } from './events.ts'
import type { LogletLifecycle, NewLoglet } from './loglet-lifecycle.ts'
import { sealAndDrain } from './reconfigure.ts'

export interface NewCheckpoint extends Pick<CheckpointRecord, 'applied' | 'logBytes' | 'spec'> {
  readonly manifest: Uint8Array
  /** Files with the same name MUST have the same content. */
  readonly files: readonly string[]
  readonly readFile: (name: string) => Promise<Uint8Array>
  /** Whether files that the newest checkpoint has are shared with it instead of being uploaded again. */
  readonly isIncremental: boolean
}

export interface CheckpointReader extends CheckpointIndex {
  /** Reads and verifies files, several at a time. Resolves or rejects once all calls of `use` have ended. */
  read(
    files: readonly StoredFile[],
    use: (file: StoredFile, content: Uint8Array) => Promise<void>,
  ): Promise<void>
}

export interface UnreadableCheckpoint {
  readonly record: CheckpointRecord
  /** A `LogletLostError` if it is corrupt or missing. */
  readonly error: Error
}

/** Files that are read at once. Each has a few megabytes. */
const concurrentReadsMax = 8

export class CheckpointStore {
  /** Total since the log was opened. */
  uploadedBytes = 0
  private readonly view: ChainView
  private readonly lifecycle: LogletLifecycle
  /** Ids of the checkpoints whose last read failed. */
  private readonly unreadable = new Set<string>()
  /** The files of the last checkpoint that was stored here. */
  private last: { readonly id: string; readonly files: readonly StoredFile[] } | undefined

  constructor(view: ChainView, lifecycle: LogletLifecycle) {
    this.view = view
    this.lifecycle = lifecycle
  }

  /** Oldest first. */
  get kept(): readonly CheckpointRecord[] {
    return this.view.chain.checkpoints ?? []
  }

  /** Whether this process failed to read the checkpoint the last time it tried. */
  isUnreadable(record: CheckpointRecord): boolean {
    return this.unreadable.has(ownLogletOf(record).id)
  }

  /** Uploads, verifies and records a checkpoint. @returns false if another process interfered with the record */
  async store(checkpoint: NewCheckpoint, given?: AbortSignal): Promise<boolean> {
    const { view, lifecycle } = this
    const { signal, release } = linkSignals(given, view.closing.signal)
    let created: NewLoglet | undefined
    try {
      const shared = await this.sharedFiles(checkpoint, signal)
      const prefix = `checkpoint-${String(checkpoint.applied).padStart(16, '0')}`
      created = await lifecycle.createReserved(prefix, checkpoint.spec)
      const { record, files } = await abortable(
        this.upload(checkpoint, created, shared, signal),
        signal,
      )
      const { id } = created.source
      await view.abandon(id)
      const own = files.filter(({ loglet }) => loglet === id)
      await this.openReader(record, signal, reader => reader.read(own, async () => {}))
      const { installed } = await view.change(
        chain => {
          if (lifecycle.isRevoked(chain, id))
            throw new ChainConflictError(`loglet ${id} was revoked`)
          return addCheckpoint(chain, record)
        },
        ({ checkpoints = [] }) => checkpoints.some(kept => ownLogletOf(kept).id === id),
      )
      if (!installed) return false
      this.last = { id, files }
      view.options.onEvent(chainAnnotated)
      return true
    } finally {
      release()
      if (created !== undefined) await lifecycle.closeAndRelease(created.source.id)
    }
  }

  /** Opens a checkpoint for `work`. Reads bypass local caches. @throws {LogletLostError} if it is corrupt */
  async read<T>(
    record: CheckpointRecord,
    work: (reader: CheckpointReader) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    const { id } = ownLogletOf(record)
    try {
      const result = await this.openReader(record, signal, work)
      this.unreadable.delete(id)
      return result
    } catch (error) {
      this.unreadable.add(id)
      throw error
    }
  }

  /** Reads all of each checkpoint. @returns those that are unreadable and still in the chain */
  async verify(signal?: AbortSignal): Promise<readonly UnreadableCheckpoint[]> {
    const failures: UnreadableCheckpoint[] = []
    for (const record of this.kept)
      try {
        await this.read(record, reader => reader.read(reader.files, async () => {}), signal)
      } catch (error) {
        signal?.throwIfAborted()
        failures.push({ record, error: error as Error })
      }
    if (failures.length > 0) await this.view.refresh()
    const ids = new Set(this.kept.map(record => ownLogletOf(record).id))
    return failures.filter(({ record }) => ids.has(ownLogletOf(record).id))
  }

  /** Drops all checkpoints. @returns false if one is past `covered`, up to which the state is safe elsewhere */
  async drop(covered: number): Promise<boolean> {
    const { installed } = await this.view.change(
      chain => dropCheckpoints(chain, covered),
      chain => chain.checkpoints === undefined,
    )
    if (installed) this.view.options.onEvent(chainAnnotated)
    return installed
  }

  /** The files that need no upload, and the loglets that hold them. */
  private async sharedFiles(checkpoint: NewCheckpoint, signal: AbortSignal): Promise<Shared> {
    const base = this.kept.at(-1)
    if (!checkpoint.isIncremental || base?.spec !== checkpoint.spec || this.isUnreadable(base))
      return { files: new Map(), loglets: [] }
    // After a failure, the base is marked as unreadable, and the next attempt uploads everything.
    const stored =
      this.last?.id === ownLogletOf(base).id
        ? this.last.files
        : await this.read(base, async ({ files }) => files, signal)
    const names = new Set(checkpoint.files)
    const files = stored.filter(({ name }) => names.has(name))
    const ids = new Set(files.map(({ loglet }) => loglet))
    return {
      files: new Map(files.map(file => [file.name, file])),
      loglets: base.loglets.filter(({ id }) => ids.has(id)),
    }
  }

  private async upload(
    { applied, logBytes, manifest, files: names, readFile }: NewCheckpoint,
    { loglet, source: { spec, ...own } }: NewLoglet,
    shared: Shared,
    signal: AbortSignal,
  ): Promise<{ readonly record: CheckpointRecord; readonly files: readonly StoredFile[] }> {
    const writer = new ExtentWriter(loglet, this.view.options.clock, signal)
    const append = (content: Uint8Array): Promise<Extent> => {
      this.uploadedBytes += content.length
      return writer.append(content)
    }
    const files: StoredFile[] = []
    for (const name of new Set(names))
      files.push(
        shared.files.get(name) ?? { name, loglet: own.id, ...(await append(await readFile(name))) },
      )
    const index = await append(encodeIndex({ manifest, files }))
    await writer.done()
    await sealAndDrain(loglet)
    const bytes = files.reduce((sum, file) => sum + file.bytes, index.bytes)
    const createdAt = this.view.options.clock.wall()
    const loglets = [...shared.loglets, own]
    return { record: { applied, logBytes, bytes, createdAt, spec, loglets, index }, files }
  }

  private async openReader<T>(
    record: CheckpointRecord,
    signal: AbortSignal | undefined,
    work: (reader: CheckpointReader) => Promise<T>,
  ): Promise<T> {
    const handles: Loglet[] = []
    const opened = new Map<string, Promise<Parameters<typeof readExtent>[0]>>()
    const open = async (id: string): Promise<Parameters<typeof readExtent>[0]> => {
      const { placement } = record.loglets.find(loglet => loglet.id === id) ?? {}
      const loglet = await this.view.options.registry.openUncached(id, record.spec, placement)
      handles.push(loglet)
      return { id, loglet, tail: (await loglet.checkTail(signal)).tail }
    }
    const read = async (id: string, extent: Extent): Promise<Uint8Array> => {
      const source = opened.get(id) ?? open(id)
      opened.set(id, source)
      return readExtent(await source, extent, signal)
    }
    try {
      return await work({
        ...decodeIndex(await read(ownLogletOf(record).id, record.index)),
        read: (files, use) =>
          forEachConcurrentDrained(files, concurrentReadsMax, async file =>
            use(file, await read(file.loglet, file)),
          ),
      })
    } finally {
      await Promise.all(handles.map(loglet => loglet.close()))
    }
  }
}

interface Shared extends Pick<CheckpointRecord, 'loglets'> {
  readonly files: ReadonlyMap<string, StoredFile>
}
