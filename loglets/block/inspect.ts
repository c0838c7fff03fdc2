// Finds the objects that a loglet lacks, without writing. Readers take the first absent block for the tail, so an
// absent block counts as missing only if something proves that it was stored:
//
//   an index page or the seal marker that covers it      both are written after their blocks
//   a block with entries, a write window or more later   a writer has at most `concurrency` blocks in flight
//   the caller knows of later positions                  from the chain, a checkpoint or a state
//
// Seal blocks prove nothing, because a sealer tries many keys at once. Index pages and the seal marker are rebuilt from
// the blocks, so their absence is no loss. Other processes may append and trim meanwhile.

import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import type { Inspection, MissingObjects } from '../contract.ts'
import { type BlockStore, StoreError } from './block-store.ts'
import { Blocks } from './blocks.ts'
import { decodeHeader, headerBytes, noNonce } from './format.ts'
import { pageBlocks } from './index-page.ts'
import {
  beforePage,
  blockKey,
  blockPrefix,
  pagePrefix,
  parseBlockKey,
  trimKey,
  trimPrefix,
} from './keys.ts'
import { Markers, type MarkersOptions } from './markers.ts'
import { isRemovalPending } from './removal.ts'

/** The blocks `[from, to)`. */
interface BlockRun {
  from: number
  to: number
}

const listPageSize = 1000
/** A tail that advances this often during the check has a live writer. */
const tailChecksMax = 3

/** Implements `InspectableProvider.inspect`. @throws {StoreError} */
export function inspectLoglet(options: MarkersOptions, written: number): Promise<Inspection> {
  return new Inspector(options).run(written)
}

class Inspector {
  private readonly id: string
  private readonly store: BlockStore
  private readonly markers: Markers
  private readonly blocks: Blocks

  constructor(options: MarkersOptions) {
    this.id = options.id
    this.store = options.store
    this.markers = new Markers(options)
    this.blocks = new Blocks({
      ...options,
      markers: this.markers,
      isReadOnly: true,
      readHeader: block => this.readHeader(block),
      onBlock: () => {},
      onSealed: () => {},
      onSkipped: () => {},
      onCorrupt: async () => {},
    })
  }

  async run(written: number): Promise<Inspection> {
    const { markers, store, id } = this
    const [isRemoving] = await Promise.all([isRemovalPending(store, id), markers.refresh()])
    if (!isRemoving && !markers.isGone)
      try {
        return await this.inspectBlocks(written)
      } catch (error) {
        if (!markers.isGone) throw error
      }
    const isDeleted = isRemoving || markers.isRemoved
    const [block] = isDeleted ? [] : await this.listBlocks(0, 1)
    const detail = isDeleted
      ? `loglet ${id} was deleted, so the metastore that lists it is outdated`
      : this.describeAbsentMarker(block)
    const missing = [{ from: 0, to: Infinity, detail }]
    const absence = isDeleted ? 'deleted' : block === undefined ? 'unknown' : undefined
    return { trimPoint: 0, tail: 0, sealed: false, missing, absence }
  }

  private async inspectBlocks(written: number): Promise<Inspection> {
    const { markers, blocks } = this
    const atTail = await this.checkTail(written)
    const runs = await this.absentRuns()
    const missing: MissingObjects[] = []
    for (const run of runs) missing.push(...(await this.confirm(run)))
    if (atTail !== undefined) missing.push(atTail)
    // A trim stores its marker before it deletes.
    if (missing.length > 0) await markers.refresh()
    if (markers.isGone) throw markers.goneError()
    const trimPoint = markers.trim?.before ?? 0
    return {
      trimPoint,
      tail: blocks.tail,
      sealed: blocks.sealed || markers.seal !== undefined,
      missing: missing
        .map(range => ({ ...range, from: Math.max(range.from, trimPoint) }))
        .filter(({ from, to }) => from < to),
    }
  }

  /** Reports the first absent block, if it is not the tail. */
  private async checkTail(written: number): Promise<MissingObjects | undefined> {
    const { blocks, id, store } = this
    await blocks.catchUp()
    for (let checks = 0; checks < tailChecksMax; checks++) {
      const { block } = blocks.end
      const evidence = await this.findEvidence(written)
      if (evidence === undefined) return undefined
      const key = blockKey(id, block)
      const isListed = (await store.list(key, { limit: 1 })).length > 0
      // The evidence counts only if the block is still absent after it was found.
      await blocks.catchUp()
      if (blocks.end.block > block) continue
      if (blocks.sealed && blocks.tail >= written) return undefined
      if (isListed && !blocks.sealed)
        throw new StoreError('unreachable', 'refused', `the store lists ${key}, but cannot find it`)
      const detail = `${key} ${blocks.sealed ? 'is a seal' : 'is missing'}, although ${evidence}`
      return { from: blocks.tail, to: Infinity, detail }
    }
    return undefined
  }

  /** What proves that the log continues past the known blocks. */
  private async findEvidence(written: number): Promise<string | undefined> {
    const { blocks, id, store, markers } = this
    if (blocks.tail < written) return 'the log had later entries'
    if (blocks.sealed) return undefined
    const { seal } = markers
    if (seal !== undefined) return seal.tail > blocks.tail ? `${seal.key} covers it` : undefined
    const { block } = blocks.end
    const after = beforePage(id, Math.floor(block / pageBlocks.value))
    const [[page], later] = await Promise.all([
      store.list(pagePrefix(id), { after, limit: 1 }),
      this.listBlocks(block + store.concurrency, listPageSize),
    ])
    if (page !== undefined) return `the index page ${page} exists`
    for (const next of later) {
      const [key, bytes] = [blockKey(id, next), await this.readHeader(next)]
      if (bytes !== undefined && decodeHeader(key, bytes).kind === 'entries') return `${key} exists`
    }
    return undefined
  }

  /** The untrimmed blocks before the tail that a listing omits. */
  private async absentRuns(): Promise<readonly BlockRun[]> {
    const first = this.markers.trim?.resumePoint.block ?? 0
    const end = this.blocks.end.block
    const length = Math.ceil((end - first) / listPageSize)
    const starts = Array.from({ length }, (_, i) => first + i * listPageSize)
    const runs: BlockRun[] = []
    await forEachConcurrent(starts, this.store.concurrency, async start => {
      const to = Math.min(end, start + listPageSize)
      const listed = await this.listBlocks(start, to - start)
      let from = start
      for (const block of [...listed.filter(block => block < to), to]) {
        if (block > from) runs.push({ from, to: block })
        from = block + 1
      }
    })
    return runs.sort((a, b) => a.from - b.from)
  }

  /** The positions of a run. Empty if the listing was wrong, or if its index page has been trimmed. */
  private async confirm({ from, to }: BlockRun): Promise<readonly MissingObjects[]> {
    if ((await this.readHeader(from)) !== undefined) return []
    const [first, last] = [await this.blocks.at(from), await this.blocks.at(to - 1)]
    if (first === undefined || last === undefined) return []
    const others = to - from > 1 ? `to ${blockKey(this.id, to - 1)} are` : 'is'
    const detail = `${blockKey(this.id, from)} ${others} missing`
    return [{ from: first.first, to: last.first + last.count, detail }]
  }

  /** A marker has all its data in its key, which is known if no block was trimmed. */
  private describeAbsentMarker(block: number | undefined): string {
    const { id } = this
    const problem = `the trim marker ${trimPrefix(id)}* is missing`
    if (block === undefined) return `${problem}, and there are no blocks`
    if (block > 0) return problem
    const key = trimKey(id, { before: 0, resumePoint: { block, first: 0, nonce: noNonce } })
    return `${problem} (an empty object ${key} replaces it)`
  }

  private async listBlocks(from: number, limit: number): Promise<readonly number[]> {
    const { id, store } = this
    const after = from === 0 ? blockPrefix(id) : blockKey(id, from - 1)
    const keys = await store.list(blockPrefix(id), { after, limit })
    return keys.flatMap(key => parseBlockKey(key) ?? [])
  }

  private readHeader(block: number): Promise<Uint8Array | undefined> {
    return this.store.get(blockKey(this.id, block), { from: 0, to: headerBytes })
  }
}
