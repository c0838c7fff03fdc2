// Creates and discards loglets that are not in the chain (architecture.md 4.2). A note is a durable intent record.
//
//   note ──► create ──► write the chain ──┬─ installed:  delete the note
//                                         └─ lost race:  delete the store, then the note
//
// A crash at any point leaves the note, and `collectOrphans` resumes from it. An orphan is deleted only once the chain
// is past the state that its installing write expected.
//
// These notes are on the node's disk. A loglet on a storage backend outlives that disk, so it also gets a note in the
// chain (chain-notes.ts), from which `collectGarbage` resumes on any node.

import { abortable, withTimeout } from '../../wire/async/abortable.ts'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { type Chain, type ChainNote, type LogletSource, lastSegment, logletsOf } from '../chain.ts'
import {
  type Loglet,
  LogletExistsError,
  LogletLostError,
  LogletUnavailableError,
} from '../contract.ts'
import { backendOf } from '../durability.ts'
import { Knob } from '../knob.ts'
import type { Note } from '../metastore/metastore.ts'
import { forget, isGarbage, isReserved, reserve, revoke, sourceOf } from './chain-notes.ts'
import type { ChainView } from './chain-view.ts'
import { NotOwnerError } from './ownership.ts'

/** The processes that reserve loglets. Wrong answers can fail an upload or delay a deletion, but lose nothing. */
export interface Owners {
  /** Identifies this process. */
  readonly self: () => number | undefined
  /** Whether another process is still running. */
  readonly isRunning: (owner: number) => boolean
  /** Brings `isRunning` up to date. */
  readonly sync: () => Promise<void>
}

export interface NewLoglet {
  readonly source: LogletSource
  readonly loglet: Loglet
}

/** How long closing the log waits for stores to be deleted. */
const closingRemoveMs = 2000
/** Most concurrent deletions. On a storage backend each takes seconds, regardless of its size. */
const concurrentRemovalsMax = 32
/** No more loglets of a spec are reserved while it has this many notes, which bounds the chain during an outage. */
const chainNotesMax = new Knob('chain.notes', 1000)
/** The owner of reservations that are made before {@link LogletLifecycle.owners} is set. It is never running. */
const unknownOwner = -1

export class LogletLifecycle {
  /** Without it, no reservation is revoked. */
  owners: Owners | undefined
  private readonly view: ChainView
  /** Ids that a running call in this process is handling. */
  private readonly busy = new Set<string>()
  /** Those of them that this process has reserved with an owner. */
  private readonly reserved = new Set<string>()
  /** When a removal first found that the log is closing. */
  private closingSince: number | undefined

  constructor(view: ChainView) {
    this.view = view
  }

  /** Creates a loglet with a new id for segment `index`. Cleans up if it fails. */
  async create(
    index: number,
    spec: string,
    expectation: Partial<Note>,
    sequencer?: string,
  ): Promise<NewLoglet> {
    await this.view.ownership.require(spec)
    for (;;) {
      const created = await this.tryCreate(index, spec, expectation, sequencer)
      if (created !== undefined) return created
    }
  }

  /**
   * Creates a loglet that has a note in the chain only. End with `closeAndRelease`: unless the chain refers to the
   * loglet by then, `collectGarbage` deletes it.
   */
  async createReserved(prefix: string, spec: string): Promise<NewLoglet> {
    const { options, ownership } = this.view
    const { registry, random } = options
    await ownership.require(spec)
    if (!this.hasRoomFor(spec, undefined))
      throw new LogletUnavailableError(
        `${chainNotesMax.value} unused loglets on ${spec} are not deleted yet: check that the broker may delete there`,
      )
    const placement = registry.place(spec)
    const id = `${prefix}-${random.hex(6)}`
    const source = { id, spec, ...(placement === undefined ? {} : { placement }) }
    this.busy.add(id)
    try {
      await this.reserve(source, undefined)
      const loglet = await registry.create(id, spec, options, placement)
      this.view.prepare(id, loglet)
      return { source, loglet }
    } catch (error) {
      this.release(id)
      // This process's session has expired, so another one revoked the reservation and left a removal marker.
      if (error instanceof LogletExistsError) return this.createReserved(prefix, spec)
      throw error
    }
  }

  /** Whether a loglet that was created here can no longer be installed, because it may have been deleted. */
  isRevoked(chain: Chain, id: string): boolean {
    return this.reserved.has(id) && !isReserved(chain, id)
  }

  /** Writes a note for a loglet that is about to leave the chain. Follow it with `discard`, `confirm` or `release`. */
  async retire(source: LogletSource, expectedVersion: number): Promise<void> {
    this.busy.add(source.id)
    await this.view.options.metaStore.notes?.put({ ...sourceOf(source), expectedVersion })
  }

  /** Call it when it is unknown whether the loglet has left the chain; `collectOrphans` does the rest. */
  release(id: string): void {
    this.busy.delete(id)
    this.reserved.delete(id)
  }

  /** Replaces the expected state in the note of a loglet created here. */
  async updateNote(note: Note): Promise<void> {
    await this.view.options.metaStore.notes?.put(note)
  }

  /** Call it once the loglet is in the chain. A note that remains after a failure is harmless. */
  async confirm(id: string): Promise<void> {
    this.release(id)
    await this.deleteNote(id)
  }

  /** Deletes a loglet that is not in the chain and can no longer be added. Returns the error if that fails. */
  discard(source: LogletSource): Promise<Error | undefined> {
    return this.discardAll([source])
  }

  /** Returns the first failure, ignoring loglets that this process does not own. */
  async discardAll(sources: readonly LogletSource[]): Promise<Error | undefined> {
    let failure: Error | undefined
    // The notes stay after a failure, and the next collection retries.
    const fail = (error: Error): void => {
      if (!(error instanceof NotOwnerError)) failure ??= error
    }
    const deleted = new Set<string>()
    for (const { id } of sources) this.busy.add(id)
    await forEachConcurrent(sources, concurrentRemovalsMax, async source => {
      await this.deleteStore(source).then(() => deleted.add(source.id), fail)
    })
    await this.forget(deleted).catch(fail)
    for (const { id } of sources) this.release(id)
    return failure
  }

  /** Call it when it is unknown whether the loglet was added to the chain; `collectOrphans` does the rest. */
  async closeAndRelease(id: string): Promise<void> {
    await this.view.abandon(id).catch(() => {})
    this.release(id)
  }

  /** Deletes loglets that earlier attempts left behind, as far as the chain allows. Returns the first failure. */
  async collectOrphans(): Promise<Error | undefined> {
    const { notes } = this.view.options.metaStore
    if (notes === undefined) return undefined
    // A running call may still change its note and install its loglet, after the chain has been read here.
    const listed = (await notes.list()).filter(({ id }) => !this.busy.has(id))
    if (listed.length === 0) return undefined
    const chain = await this.view.refresh()
    const orphans: Note[] = []
    for (const note of listed) {
      if (this.busy.has(note.id)) continue
      if (chain.segments.some(s => s.id === note.id)) await notes.delete(note.id)
      else if (isPast(chain, note)) orphans.push(note)
    }
    return this.discardAll(orphans)
  }

  /**
   * Revokes the reservations that no running process needs, and deletes the chain's garbage. Makes no request if the
   * cached chain has neither. Returns the first failure.
   */
  async collectGarbage(): Promise<Error | undefined> {
    const { view, owners } = this
    if (view.ownership.isCopy || view.ownership.problem !== undefined) return undefined
    const idleNotes = (): ChainNote[] => (view.chain.notes ?? []).filter(n => !this.busy.has(n.id))
    const isAbandoned = ({ owner }: ChainNote): boolean =>
      owner !== undefined && owners?.isRunning(owner) === false
    const suspects = idleNotes().filter(isAbandoned)
    if (suspects.length > 0) {
      await owners?.sync()
      const ids = new Set(suspects.filter(isAbandoned).map(({ id }) => id))
      await view.change(
        chain => revoke(chain, ids),
        () => false,
      )
    }
    return this.discardAll(idleNotes().filter(note => isGarbage(view.chain, note)))
  }

  private async tryCreate(
    index: number,
    spec: string,
    expectation: Partial<Note>,
    sequencer: string | undefined,
  ): Promise<NewLoglet | undefined> {
    const { registry, clock, random, metaStore } = this.view.options
    const id = `${String(index).padStart(6, '0')}-${random.hex(3)}`
    const listed = (await metaStore.notes?.list()) ?? []
    const chain = this.view.isAdopted ? this.view.chain : undefined
    const known = chain === undefined ? [] : [...logletsOf(chain), ...(chain.notes ?? [])]
    if (this.busy.has(id) || [...listed, ...known].some(other => other.id === id)) return undefined
    const hasNotes = chain !== undefined && (this.view.mayStartNotes || chain.notes !== undefined)
    const opens = expectation.expectedIndex === undefined ? undefined : index
    const placement = registry.placeAt(spec, sequencer, opens)
    const source = sourceOf({ id, spec, ...(placement === undefined ? {} : { placement }) })
    this.busy.add(id)
    try {
      await metaStore.notes?.put({ ...expectation, ...source })
      // Without room, only the local note remains: a reconfiguration must not depend on deletions.
      if (
        hasNotes &&
        backendOf(spec) !== undefined &&
        this.hasRoomFor(spec, expectation.expectedIndex)
      )
        await this.reserve(source, expectation.expectedIndex)
      const ports = { clock, random, expectsWriters: opens !== undefined }
      const loglet = await registry.create(id, spec, ports, placement)
      this.view.prepare(id, loglet)
      return { source, loglet }
    } catch (error) {
      if (error instanceof LogletExistsError) {
        // The store belongs to another loglet: do not delete it.
        await this.forget(new Set([id]))
        await this.confirm(id)
        return undefined
      }
      await this.discard(source)
      throw error
    }
  }

  /** Failed reconfigurations keep their notes until one succeeds, so those do not count against other reservations. */
  private hasRoomFor(spec: string, expectedIndex: number | undefined): boolean {
    const { chain } = this.view
    const notes = (chain.notes ?? []).filter(note => note.spec === spec)
    const pending = notes.filter(note => note.expectedIndex === lastSegment(chain).index)
    return !chainNotesMax.isReachedBy(
      notes.length - (expectedIndex === undefined ? pending.length : 0),
    )
  }

  private async reserve(source: LogletSource, expectedIndex: number | undefined): Promise<void> {
    const owner = this.owners?.self() ?? unknownOwner
    const note = { ...source, ...(expectedIndex === undefined ? { owner } : { expectedIndex }) }
    if (expectedIndex === undefined) this.reserved.add(source.id)
    await this.view.change(
      chain => reserve(chain, note),
      ({ notes = [] }) => notes.some(({ id }) => id === source.id),
    )
  }

  private async forget(ids: ReadonlySet<string>): Promise<void> {
    const { view } = this
    if (!view.isAdopted || view.chain.notes?.some(({ id }) => ids.has(id)) !== true) return
    await view.change(
      chain => forget(chain, ids),
      () => false,
    )
  }

  private async deleteStore(source: LogletSource): Promise<void> {
    await this.view.abandon(source.id)
    await this.view.waitClosed(source.id)
    await this.remove(source)
    await this.deleteNote(source.id)
  }

  /** Deletes the store. Once the log is closing this has a deadline, because the backend may be unreachable. */
  private async remove({ id, spec, placement }: LogletSource): Promise<void> {
    const { closing, options, ownership } = this.view
    const remove = (): Promise<void> => options.registry.remove(id, spec, placement)
    const removed = backendOf(spec) === undefined ? remove() : ownership.require(spec).then(remove)
    try {
      await abortable(removed, closing.signal)
    } catch (error) {
      if (!closing.signal.aborted) throw error
      const { clock } = options
      this.closingSince ??= clock.now()
      const remainingMs = Math.max(0, this.closingSince + closingRemoveMs - clock.now())
      await withTimeout(clock, remainingMs, removed, () => Promise.reject(error as Error))
    }
  }

  private async deleteNote(id: string): Promise<void> {
    await this.view.options.metaStore.notes?.delete(id).catch(() => {})
  }
}

function isPast(chain: Chain, { expectedIndex, expectedVersion }: Note): boolean {
  if (expectedIndex !== undefined && lastSegment(chain).index <= expectedIndex) return false
  return expectedVersion === undefined || chain.version > expectedVersion
}

/** The error for a durable open segment whose store is missing. */
export function lostTailError(index: number, id: string, spec: string): LogletLostError {
  return new LogletLostError(
    `the store of the open segment ${index} (loglet ${id}, ${spec}) does not exist: restore the data directory, ` +
      'or start with an empty one; nothing was changed',
    'refused',
  )
}
