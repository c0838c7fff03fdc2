// `logloom proof audit`. It trusts only the verifier keys and its own state file, which holds the last checkpoints.
//
// For each partition, it rebuilds the frontier of the last checkpoint from tiles and checks it against that root. It
// then adds each new entry, compares it with its record, and must arrive at the new signed root.

import { existsSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import {
  abortedEntry,
  endOfItem,
  entryOf,
  isAbortedGap,
  recordsIn,
} from '../../applications/verifiable/tlog/entries.ts'
import {
  appendLeaf,
  type Frontier,
  leafHash,
  rootOf,
} from '../../applications/verifiable/tlog/merkle.ts'
import { parseOrigin } from '../../applications/verifiable/tlog/origin.ts'
import { tileIn, tileWidth } from '../../applications/verifiable/tlog/tiles.ts'
import { writeDurably } from '../../core/host/small-files.ts'
import { withConnection } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { readKeys, readTextFile, requireSigned } from './keys.ts'
import {
  parseSignedTree,
  partitionsOf,
  proofInvalid,
  RemoteTree,
  type SignedTree,
} from './remote-tree.ts'

interface AuditOptions extends GlobalOptions {
  readonly key: string
  readonly state: string
  readonly full?: boolean
  readonly failOnDeletion?: boolean
}

/** Counts the leaves that an audit has read, but `deleted` covers the whole tree. Deleted records are not compared. */
export interface Counts {
  compared: number
  aborted: number
  deleted: number
}

/** Entry bundles that are requested together. */
const bundlesPerPage = 16

export function audit(topic: string, o: AuditOptions): Promise<void> {
  const keys = readKeys(o.key)
  const saved = readState(o.state)
  return withConnection(o.url, async connection => {
    const partitions = await partitionsOf(connection, topic)
    const known = keys
      .flatMap(({ origin }) => parseOrigin(origin) ?? [])
      .filter(key => key.topic === topic)
    const missing = [...known, ...saved].find(({ partition }) => partition >= partitions.length)
    if (missing !== undefined)
      throw proofInvalid(`${topic} no longer has partition ${missing.partition}`)
    const results = []
    for (const partition of partitions) {
      const tree = await RemoteTree.open(connection, { topic, partition })
      const { origin, size, first, note } = tree.signed
      requireSigned(tree.signed, keys)
      const last = saved.find(each => each.partition === partition)
      const counts = await auditTree(tree, last, o.full === true)
      if (last !== undefined && last.origin !== origin)
        warn(
          `${tree.name} has a new origin, whose history extends that of ${last.origin}`,
          o.format,
        )
      if (counts.deleted > 0 && o.failOnDeletion !== false) {
        const problem = `retention or a trim has deleted ${pluralize(counts.deleted, 'record')} of ${tree.name}`
        throw proofInvalid(problem, 'if you expect that, audit with --no-fail-on-deletion')
      }
      const pending = Math.max(0, tree.end - tree.skipped - first - size)
      results.push({
        partition,
        origin,
        size,
        previousSize: last?.size ?? 0,
        ...counts,
        pending,
        checkpoint: note,
      })
    }
    writeState(o.state, results.map(({ checkpoint }) => checkpoint).join(''))
    const rows = results.map(r => [
      r.partition,
      r.previousSize,
      r.size,
      r.compared,
      r.aborted,
      r.deleted,
      r.pending,
    ])
    const header = ['PARTITION', 'PREVIOUS', 'SIZE', 'COMPARED', 'ABORTED', 'DELETED', 'PENDING']
    await writeResult(o.format, { topic, partitions: results }, formatTable(header, rows))
  })
}

/** The frontier of the last audit's tree. @throws PROOF_INVALID unless the broker's tiles still lead to its root */
async function frontierAt(tree: RemoteTree, last: SignedTree | undefined): Promise<Frontier> {
  if (last === undefined) return { size: 0, hashes: [] }
  const { name, signed } = tree
  if (last.first !== signed.first)
    throw proofInvalid(
      `${name} has a new tree from offset ${signed.first}, which cannot be compared with the last audit's`,
      'it was reset: if you expect that, keep the state file and continue with a new one',
    )
  // The names may differ, because a restore can rename the topic.
  const hint =
    last.topic === signed.topic
      ? undefined
      : `the state file belongs to topic ${last.topic}: use one for each topic`
  if (signed.size < last.size)
    throw proofInvalid(
      `${name} has shrunk from ${last.size} to ${signed.size} entries since the last audit`,
      hint,
    )
  const frontier = await tree.frontier([0, last.size])
  if (rootOf(frontier) === last.root) return frontier
  throw proofInvalid(
    `the first ${last.size} entries of ${name} have changed since the last audit`,
    hint,
  )
}

/** Checks a tree against the last audit's checkpoint and its records. @throws PROOF_INVALID, LOG_LOST */
export async function auditTree(
  tree: RemoteTree,
  saved: SignedTree | undefined,
  isFull: boolean,
): Promise<Counts> {
  const last = await frontierAt(tree, saved)
  const { first, size, root } = tree.signed
  const [lastSize, lastRoot] = [last.size, rootOf(last)]
  const frontier = isFull ? { size: 0, hashes: [] } : last
  const deleted = (await endOfTrim(tree, first, first + frontier.size)) - first
  const counts: Counts = { compared: 0, aborted: 0, deleted }
  const expected = expectedEntries(tree, first + frontier.size, first + size)
  let wanted: readonly (string | undefined)[] = []
  let at = 0
  for await (const entries of entriesFrom(tree, frontier.size))
    for (const entry of entries) {
      if (at === wanted.length) [wanted, at] = [(await expected.next()).value ?? [], 0]
      const actual = wanted[at++]
      if (actual !== undefined && actual !== entry)
        throw proofInvalid(
          `the record at offset ${first + frontier.size} of ${tree.name} differs from its entry`,
        )
      counts[entry === abortedEntry ? 'aborted' : actual === undefined ? 'deleted' : 'compared']++
      appendLeaf(frontier, leafHash(entry))
      if (frontier.size === lastSize && rootOf(frontier) !== lastRoot)
        throw proofInvalid(
          `the first ${lastSize} entries of ${tree.name} have changed since the last audit`,
        )
    }
  if (rootOf(frontier) === root) return counts
  throw proofInvalid(`the entries of ${tree.name} do not lead to the signed root`)
}

/** Yields the tree's entries from leaf `from` on, in pages. */
async function* entriesFrom(tree: RemoteTree, from: number): AsyncGenerator<readonly string[]> {
  const { size } = tree.signed
  for (let next = from; next < size; ) {
    const index = Math.floor(next / tileWidth)
    const tiles = Array.from({ length: bundlesPerPage }, (_, i) =>
      tileIn(size, 'entries', index + i),
    )
    const bundles = await Promise.all(
      tiles.filter(({ width }) => width > 0).map(tile => tree.tile(tile)),
    )
    const page = bundles.flat().slice(next % tileWidth)
    next += page.length
    yield page
  }
}

/** Yields the entries that the records `[from, to)` must have, in non-empty pages; undefined for a deleted record. */
async function* expectedEntries(
  tree: RemoteTree,
  from: number,
  to: number,
): AsyncGenerator<readonly (string | undefined)[], undefined> {
  const pageMax = 1 << 16
  let deletedTo = tree.signed.first
  for (let next = from; next < to; )
    for (const item of await tree.read(next)) {
      const end = Math.min(to, endOfItem(item))
      if (next < to && (item.offset > next || end <= next))
        throw proofInvalid(`a read of ${tree.name} has skipped offset ${next}`)
      const isDeleted = 'gap' in item && item.gap === 'trimmed'
      if ('gap' in item && next < end && !isDeleted && !isAbortedGap(item.gap))
        throw new LogloomError(
          'LOG_LOST',
          `the records of ${tree.name} from offset ${next} to ${end} are unreadable`,
        )
      if (isDeleted && next < end) {
        await requireDeleted(tree, deletedTo, next)
        deletedTo = end
      }
      for (; next < end; next = Math.min(end, next + pageMax))
        yield Array.from(recordsIn(item, next, Math.min(end, next + pageMax)), record =>
          isDeleted ? undefined : entryOf(record),
        )
    }
}

/** Trims delete the oldest records, so `to` can be deleted only with `[from, to)`. @throws PROOF_INVALID */
async function requireDeleted(tree: RemoteTree, from: number, to: number): Promise<void> {
  const kept = await endOfTrim(tree, from, to)
  if (kept < to)
    throw proofInvalid(
      `the record at offset ${to} of ${tree.name} is missing, but offset ${kept} is not deleted`,
    )
}

/** The first offset in `[from, to)` that is not trimmed, or `to`. */
async function endOfTrim(tree: RemoteTree, from: number, to: number): Promise<number> {
  for (let next = from; next < to; ) {
    const [item] = await tree.read(next)
    if (item === undefined || !('gap' in item) || item.gap !== 'trimmed' || item.next <= next)
      return next
    next = item.next
  }
  return to
}

/** The file is the checkpoints, one after the other. @throws PROOF_INVALID, UsageError */
function readState(path: string): readonly SignedTree[] {
  if (!existsSync(path)) return []
  return readTextFile(path)
    .split(/^(?=logloom\/)/m)
    .map(note => parseSignedTree(note, path))
}

function writeState(path: string, text: string): void {
  try {
    writeDurably(dirname(path), basename(path), text)
  } catch (error) {
    throw new UsageError(
      `cannot write ${path}: ${(error as Error).message}`,
      'check the path of --state',
    )
  }
}
