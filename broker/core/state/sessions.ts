// Broker sessions: SessionOrder and log time from "Log-structured Protocols in Delos" (SOSP 2021); see architecture.md
// 5.1.
//
// An entry takes effect once, and only after its session's earlier entries. An entry that arrives early is held back.
// Its head is stored in the state, because its log segment may be volatile and lost on restart. Its position must
// not be trimmed, because its batches are read from there. Entries of closed or unknown sessions are ignored.

import { joinBytes } from '../../../wire/bytes/join-bytes.ts'
import { packFrame } from '../../../wire/frames/frame.ts'
import { firstFeatureLevel } from '../host/release-level.ts'
import type { ApplyFlags } from './apply-flags.ts'
import type { Command, ParsedEntry } from './commands.ts'
import { parseEntry } from './entry/entry.ts'
import type { Steps } from './steps.ts'
import { prefixRange, sessionKey } from './store/keys.ts'
import type { StateStore, StoreOp } from './store/store.ts'
import { unpackRow } from './trusted-frame.ts'

export interface HeldEntry {
  readonly lsn: number
  readonly entry: ParsedEntry
}

export interface Session {
  /** LSN of the entry that opened it. */
  readonly id: number
  readonly node: string
  readonly incarnation: string
  /** Sequence of the next entry to take effect. */
  next: number
  /** Newest wall-clock stamp, ms, or {@link noStamp}. */
  stamp: number
  /** Whether its broker does not know the time. */
  isDoubted: boolean
  /** See `ReportClock.offsetMs`. */
  clockOffsetMs?: number | undefined
  readonly held: Map<number, HeldEntry>
  /** The feature level of its broker. */
  level: number
}

/** The session's stamps do not count until it reports its clock (time/log-time.ts). */
export const noStamp = -1

interface SessionRow {
  id: number
  node: string
  /** `incarnation` */
  inc: string
  /** `next` */
  n: number
  /** `stamp` */
  s: number
  /** `held` */
  h: [sequence: number, lsn: number, entry: Uint8Array][]
  /** `level` */
  l?: number
  /** `isDoubted` */
  d?: boolean
  /** `clockOffsetMs` */
  o?: number
}

export class Sessions {
  readonly live = new Map<number, Session>()
  /** Position at which a session last began or ended; see coordinator.ts. */
  term = 0
  /** Called for each session that ends. */
  onClose: ((session: Session) => void) | undefined
  private readonly store: StateStore
  private readonly dirty = new Set<number>()

  constructor(store: StateStore) {
    this.store = store
  }

  load(): void {
    for (const [, value] of this.store.range(prefixRange(7))) {
      const row = unpackRow<SessionRow>(value)
      const held = new Map(
        row.h.map(([sequence, lsn, bytes]) => [sequence, { lsn, entry: parseEntry(bytes) }]),
      )
      this.live.set(row.id, {
        id: row.id,
        node: row.node,
        incarnation: row.inc,
        next: row.n,
        stamp: row.s,
        isDoubted: row.d === true,
        clockOffsetMs: row.o,
        held,
        level: row.l ?? firstFeatureLevel,
      })
    }
  }

  /**
   * Whether a session is the oldest live one. Its broker is the maintenance leader, which runs the cluster-wide tasks.
   */
  isOldest(id: number | undefined): boolean {
    return id !== undefined && id === Math.min(...this.live.keys())
  }

  /** The lowest LSN that a held entry still needs, if any. */
  heldFrom(): number | undefined {
    const lsns = [...this.live.values()].flatMap(s => [...s.held.values()].map(h => h.lsn))
    return lsns.length === 0 ? undefined : Math.min(...lsns)
  }

  /** Opens a session and closes the node's earlier ones. */
  open(
    id: number,
    { node, incarnation, level = firstFeatureLevel }: Command & { readonly type: 'open' },
    stamp: number,
  ): Session {
    for (const session of this.live.values()) if (session.node === node) this.close(session)
    const held = new Map<number, HeldEntry>()
    const session = { id, node, incarnation, next: 0, stamp, isDoubted: false, held, level }
    this.live.set(id, session)
    this.dirty.add(id)
    return session
  }

  /** Sets the feature level of the session's broker, also for sessions opened before levels existed. */
  setLevel(id: number, level: number): void {
    const session = this.live.get(id)
    if (session !== undefined) session.level = level
  }

  setClock(session: Session, stamp: number, isDoubted: boolean, offsetMs?: number): void {
    session.clockOffsetMs = offsetMs
    session.stamp = stamp
    session.isDoubted = isDoubted
    this.dirty.add(session.id)
  }

  close(session: Session): void {
    if (!this.live.delete(session.id)) return
    this.onClose?.(session)
    this.dirty.add(session.id)
  }

  closeAll(): void {
    for (const session of this.live.values()) this.close(session)
  }

  /** Returns the session if the entry can take effect now. Holds back early entries, and drops duplicates. */
  admit(lsn: number, entry: ParsedEntry, flags: ApplyFlags): Session | undefined {
    const session = this.live.get(entry.header.session)
    if (session === undefined) return undefined
    const { sequence, stamp } = entry.header
    const isIgnored = sequence < session.next && flags.ignoresDuplicateStamps
    if (session.stamp !== noStamp && !isIgnored) session.stamp = Math.max(session.stamp, stamp)
    this.dirty.add(session.id)
    if (sequence === session.next) return session
    if (sequence > session.next && !session.held.has(sequence))
      session.held.set(sequence, { lsn, entry })
    return undefined
  }

  /** Moves past the entry that just took effect; returns the next one if it was held back. */
  advance(session: Session): HeldEntry | undefined {
    session.next++
    const held = session.held.get(session.next)
    if (held === undefined || !this.live.has(session.id)) return undefined
    session.held.delete(session.next)
    return held
  }

  /** Median of the live sessions' latest stamps; the lower of the two middle values for an even count. */
  medianStamp(): number | undefined {
    const all = [...this.live.values()].filter(({ stamp }) => stamp !== noStamp)
    // A broker that joins an idle log continues from its old time, and must not hold back the others.
    const trusted = all.filter(({ clockOffsetMs }) => clockOffsetMs === undefined)
    const stamps = (trusted.length > 0 ? trusted : all)
      .map(({ stamp }) => stamp)
      .sort((a, b) => a - b)
    return stamps[(stamps.length - 1) >> 1]
  }

  *takeChanges(ops: StoreOp[]): Steps {
    for (const id of this.dirty) {
      const session = this.live.get(id)
      ops.push(
        session === undefined
          ? { type: 'delete', key: sessionKey(id) }
          : { type: 'put', key: sessionKey(id), value: encodeSession(session) },
      )
      yield
    }
    this.dirty.clear()
  }
}

function encodeSession(session: Session): Uint8Array {
  const { id, node, incarnation, next, stamp, held, level } = session
  const h = [...held].map(([sequence, { lsn, entry }]) => [sequence, lsn, joinBytes(entry.head)])
  const doubt = session.isDoubted && { d: true }
  const offset = session.clockOffsetMs !== undefined && { o: session.clockOffsetMs }
  return packFrame({
    id,
    node,
    inc: incarnation,
    n: next,
    s: stamp,
    h,
    l: level,
    ...doubt,
    ...offset,
  })
}
