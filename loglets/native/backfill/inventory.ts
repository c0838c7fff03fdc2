// The status of a log server's replicas. Each broker polls it, so a response lists only what has changed since the
// caller's revision.

import { dataDirId } from '../../file/log-dir.ts'
import { Knob } from '../../knob.ts'
import type { Clock } from '../../ports/ports.ts'
import { decodePlacement } from '../placement.ts'
import type { ReplicaStore } from '../replica-store.ts'
import { absentStatus, type InventoryPage, type ReplicaStatus } from './repair-messages.ts'

interface Revised {
  readonly revision: number
  readonly status: ReplicaStatus
  readonly inputs: readonly unknown[]
}

/** These keep a page within the limits of a frame. Ranges beyond the limit count as missing. */
const rangesMax = 10_000
/** A page is small, because it shares the control connection with heartbeats. */
const pageItemsMax = new Knob('inventory.pageItems', 4000)
const itemsPerStatus = 12
/** Removed replicas that are remembered. A caller that has missed one that was forgotten starts over. */
const removedMax = new Knob('inventory.removed', 1000)
/** Longer than the time between attempts. */
const problemMs = 30_000

export class Inventory {
  private readonly replicas: ReplicaStore
  private readonly clock: Clock
  /** In the order of their revisions. */
  private readonly revised = new Map<string, Revised>()
  private readonly problems = new Map<string, { readonly text: string; readonly until: number }>()
  private revision = 0
  private oldestRevision = 1

  constructor(replicas: ReplicaStore, clock: Clock) {
    this.replicas = replicas
    this.clock = clock
  }

  /** Records why a backfill has failed; undefined after a success. */
  setProblem(id: string, text: string | undefined): void {
    if (text === undefined) this.problems.delete(id)
    else this.problems.set(id, { text, until: this.clock.now() + problemMs })
  }

  status(id: string): ReplicaStatus {
    const stored = this.replicas.known.get(id)
    const absent = { ...absentStatus(id), problem: this.problems.get(id)?.text ?? '' }
    if (stored === undefined) return absent
    const { replica, error, metadata } = stored
    const listed = { ...absent, version: metadata.version ?? 0, dir: metadata.dir ?? dataDirId }
    if (this.replicas.isLost(id)) return { ...listed, condition: 'lost' }
    if (error !== undefined) return { ...listed, condition: 'failed', problem: error.message }
    if (replica === undefined || replica.files.isStale) return { ...listed, condition: 'checking' }
    const { tail, knownTail, sealed, trimmed } = replica.state
    const { held, unchecked, bytes } = replica.files
    const condition = unchecked.length > 0 ? 'checking' : 'ready'
    return {
      ...listed,
      condition,
      held: held.slice(0, rangesMax),
      missed: replica.missed,
      tail,
      knownTail,
      servers: decodePlacement(metadata.placement).servers.length,
      sealed,
      trimmed,
      bytes,
    }
  }

  changesSince(since: number): Pick<InventoryPage, 'replicas' | 'revision' | 'isFirst' | 'isLast'> {
    this.update()
    const isFirst = since < this.oldestRevision
    const replicas: ReplicaStatus[] = []
    let items = 0
    for (const { revision, status } of this.revised.values()) {
      if (revision <= since) continue
      if (pageItemsMax.isReachedBy(items)) {
        return { replicas, revision: revision - 1, isFirst, isLast: false }
      }
      replicas.push(status)
      items += itemsPerStatus + status.held.length
    }
    return { replicas, revision: this.revision, isFirst, isLast: true }
  }

  private update(): void {
    const { revised, problems, replicas } = this
    for (const [id, { until }] of problems) if (until < this.clock.now()) problems.delete(id)
    if (removedMax.isExceededBy(revised.size - replicas.known.size - problems.size)) {
      revised.clear()
      this.oldestRevision = this.revision + 1
    }
    for (const id of new Set([...revised.keys(), ...replicas.known.keys(), ...problems.keys()])) {
      const inputs = this.inputsOf(id)
      if (revised.get(id)?.inputs.every((input, i) => input === inputs[i]) === true) continue
      revised.delete(id)
      revised.set(id, { revision: ++this.revision, status: this.status(id), inputs })
    }
  }

  /** What a status depends on. Comparing this is much cheaper than computing the status of thousands of replicas. */
  private inputsOf(id: string): readonly unknown[] {
    const stored = this.replicas.known.get(id)
    const replica = this.replicas.loaded(id)
    const { tail, knownTail, sealed, trimmed } = replica?.state ?? {}
    const problem = this.problems.get(id)?.text
    return [
      stored,
      this.replicas.isLost(id),
      replica?.files.changes,
      replica?.missed,
      tail,
      knownTail,
      sealed,
      trimmed,
      problem,
    ]
  }
}
