// Notes in the chain: they list the loglets on storage backends that the chain does not refer to, so that any process
// can delete them after their creator has lost its disk (architecture.md 4.2). Pure, like the chain's transitions.
//
//   reserve ──► reserved ── installed ──► in use ── dropped ──► garbage ── deleted ──► forget
//                  └──────────────────── revoke ──────────────────┘
//
// Each arrow is one compare-and-set, and garbage never becomes anything else. Deleting it is therefore safe at any
// time: the owner of a revoked loglet can no longer install it. No backend is listed, so another log's loglets are
// never touched.

import { type Chain, type ChainNote, type LogletSource, lastSegment, logletsOf } from '../chain.ts'
import { backendOf } from '../durability.ts'

export function reserve(chain: Chain, note: ChainNote): Chain {
  return replaceNotes(chain, [...(chain.notes ?? []), note])
}

/** Turns reservations into garbage. Returns the same chain if none of the loglets is reserved. */
export function revoke(chain: Chain, ids: ReadonlySet<string>): Chain {
  const { notes = [] } = chain
  const isRevoked = ({ id, owner }: ChainNote): boolean => ids.has(id) && owner !== undefined
  if (!notes.some(isRevoked)) return chain
  return replaceNotes(
    chain,
    notes.map(note => (isRevoked(note) ? sourceOf(note) : note)),
  )
}

/** Drops the notes of deleted loglets. Returns the same chain if there are none. */
export function forget(chain: Chain, ids: ReadonlySet<string>): Chain {
  const { notes = [] } = chain
  const kept = notes.filter(({ id }) => !ids.has(id))
  return kept.length === notes.length ? chain : replaceNotes(chain, kept)
}

/** Completes a transition: the loglets that it installs lose their notes, and those that it drops become garbage. */
export function withUpdatedNotes(before: Chain, after: Chain): Chain {
  const used = new Set(logletsOf(after).map(({ id }) => id))
  const dropped = logletsOf(before).filter(
    ({ id, spec }) => !used.has(id) && backendOf(spec) !== undefined,
  )
  if (after.notes === undefined && dropped.length === 0) return after
  const kept = (after.notes ?? []).filter(({ id }) => !used.has(id))
  return { ...after, notes: [...kept, ...dropped.map(sourceOf)] }
}

export function isReserved({ notes = [] }: Chain, id: string): boolean {
  return notes.some(note => note.id === id && note.owner !== undefined)
}

/** Whether the loglet can no longer be added to the chain. */
export function isGarbage(chain: Chain, { owner, expectedIndex = -1 }: ChainNote): boolean {
  return owner === undefined && lastSegment(chain).index > expectedIndex
}

/** Picks the fields that identify the loglet from a segment or a note. */
export function sourceOf({ id, spec, placement }: LogletSource): LogletSource {
  return placement === undefined ? { id, spec } : { id, spec, placement }
}

function replaceNotes(chain: Chain, notes: readonly ChainNote[]): Chain {
  return { ...chain, version: chain.version + 1, notes }
}
