// This process's view of a loglet's blocks: which are valid, and which positions they hold.
//
//   key       0        1        2        3        4
//            |--a--|  |--b--|  | void | |--c--|   absent        c links to b; the void block links elsewhere
//   position  0 … 9    10 … 12           13 … 20  tail
//
// Blocks are read in key order. A block is valid if it links to the last valid block before it, and void otherwise. The
// log ends at the first absent key, or permanently at a seal. Objects are immutable, so all readers reach the same
// result and it never changes. A writer can therefore pipeline blocks: if another writer takes one of its keys, its
// later blocks link to a block that will never exist, which makes them void.
//
// Memory: three numbers per block since the last full index page, and one number per earlier page.

import { partitionPoint } from '../../wire/binary-search.ts'
import { setRecent } from '../../wire/lru.ts'
import type { BlockStore } from './block-store.ts'
import { CoalescedTask } from './coalesced-task.ts'
import { type BlockHeader, blockBytes, decodeHeader, noNonce } from './format.ts'
import { type Block, IndexPage, pageBlocks } from './index-page.ts'
import {
  beforePage,
  blockKey,
  pageKey,
  pagePrefix,
  parsePageKey,
  type ResumePoint,
  sealKey,
} from './keys.ts'
import type { Markers } from './markers.ts'

export interface BlocksOptions {
  readonly id: string
  readonly store: BlockStore
  readonly markers: Markers
  /** Missing index pages are not stored. */
  readonly isReadOnly?: boolean
  /** Reads at least the header of a block; undefined if the key is absent. */
  readonly readHeader: (block: number) => Promise<Uint8Array | undefined>
  /** Called in order for each block that is read or written, even void ones, but not for those from the index. */
  readonly onBlock: (block: number, header: BlockHeader) => void
  readonly onSealed: () => void
  /** Called for a block with a corrupt header. */
  readonly onCorrupt: (block: number) => Promise<void>
  /** Blocks were trimmed before this process saw them, so the outcome of its in-flight blocks is unknown. */
  readonly onSkipped: () => void
}

const listPageSize = 1000
const cachedPagesMax = 16
const smallBlockBytes = 64 << 10
const smallHeadersMax = 32
const origin: ResumePoint = { block: 0, first: 0, nonce: noNonce }

export class Blocks {
  sealed = false
  private readonly options: BlocksOptions
  /** The blocks after the last full page. */
  private openPage = new IndexPage(origin)
  /** Full pages that are not stored yet. */
  private unstoredPages: IndexPage[] = []
  private firstPage = 0
  /** First position after each stored page. */
  private pageTails: number[] = []
  private readonly pageCache = new Map<number, IndexPage>()
  private readonly pageLoads = new Map<number, Promise<IndexPage | undefined>>()
  private loading: Promise<void> | undefined
  private readonly catchingUp = new CoalescedTask(() => this.catchUpNow())
  private storing: Promise<void> | undefined

  constructor(options: BlocksOptions) {
    this.options = options
  }

  /** First position after all known blocks. */
  get tail(): number {
    return this.openPage.tail
  }

  /** Where the next block must be written. */
  get resumePoint(): ResumePoint {
    return this.openPage.resumePoint
  }

  /** Like {@link resumePoint}, but before the seal block, which must survive a full trim. */
  get end(): ResumePoint {
    const { resumePoint } = this
    return this.sealed ? { ...resumePoint, block: resumePoint.block - 1 } : resumePoint
  }

  /** Discovers all blocks that existed at the time of the call. @throws {LogletLostError} if the loglet is gone */
  catchUp(): Promise<void> {
    return this.catchingUp.run()
  }

  /** Records a block whose existence was validated against the markers. Ignored unless it is the next block. */
  addBlock(block: number, header: BlockHeader): void {
    const { openPage } = this
    if (block !== openPage.next || this.sealed) return
    extend(openPage, header)
    this.sealed = header.kind === 'seal'
    if (
      !this.sealed &&
      pageBlocks.isReachedBy(openPage.next) &&
      openPage.next % pageBlocks.value === 0
    ) {
      this.unstoredPages.push(openPage)
      this.openPage = new IndexPage(openPage.resumePoint)
    }
    if (this.options.isReadOnly !== true && (this.sealed || this.unstoredPages.length > 0))
      this.storing ??= this.storeIndex().finally(() => {
        this.storing = undefined
      })
    if (this.sealed) this.options.onSealed()
    else this.options.onBlock(block, header)
  }

  /** The block that holds `position`; undefined if it was trimmed or is at or past the tail. */
  async find(position: number): Promise<Block | undefined> {
    await this.load()
    const page = this.pageAt(position)
    return (typeof page === 'number' ? await this.page(page) : page)?.find(position)
  }

  /** Like {@link find}, if the block's index page is in memory. */
  findLoaded(position: number): Block | undefined {
    const page = this.pageAt(position)
    return (typeof page === 'number' ? this.pageCache.get(this.firstPage + page) : page)?.find(
      position,
    )
  }

  /** The page for a position if it is not stored yet, or else the index of the stored one. */
  private pageAt(position: number): IndexPage | number {
    const hasPosition = (page: IndexPage): boolean =>
      position >= (page.firstPositions[0] ?? page.tail)
    if (hasPosition(this.openPage)) return this.openPage
    return (
      this.unstoredPages.findLast(hasPosition) ??
      partitionPoint(this.pageTails, tail => tail <= position)
    )
  }

  /** The index entry of a known block; undefined if its page was trimmed. */
  async at(block: number): Promise<Block | undefined> {
    const indexPage =
      [...this.unstoredPages, this.openPage].findLast(page => page.block <= block) ??
      (await this.page(Math.floor(block / pageBlocks.value) - this.firstPage))
    return indexPage?.at(block)
  }

  /** The next block with entries, if it is known without a store request. Otherwise prefetches its index page. */
  nextBlock({ block }: Block): Block | undefined {
    for (const indexPage of [this.openPage, ...this.unstoredPages, ...this.pageCache.values()])
      for (
        let next = indexPage.at(block + 1);
        next !== undefined;
        next = indexPage.at(next.block + 1)
      )
        if (next.count > 0) return next
    // A reader that needs the page gets the error.
    this.page(Math.floor((block + 1) / pageBlocks.value) - this.firstPage).catch(() => {})
    return undefined
  }

  /** Resolves once all background work has finished. */
  async idle(): Promise<void> {
    await this.catchingUp.idle()
    await this.storing
  }

  private async catchUpNow(): Promise<void> {
    const { markers, readHeader } = this.options
    await this.load()
    for (let window = 1; !this.sealed; window = Math.min(window * 2, this.headersMax)) {
      const from = this.openPage.next
      const requests = Array.from({ length: window }, (_, i) => readHeader(from + i))
      const found = await markers.withFreshMarkers(() => Promise.all(requests))
      if (markers.isGone) throw markers.goneError()
      const { resumePoint } = markers.trim ?? {}
      if (resumePoint !== undefined && resumePoint.block > from) {
        this.skipTo(resumePoint)
        continue
      }
      for (const [i, bytes] of found.entries()) {
        if (bytes === undefined) return
        this.addBlock(from + i, this.decode(from + i, bytes))
      }
    }
  }

  /** Concurrent header reads. Each may fetch a whole part, so there are more only while the blocks are small. */
  private get headersMax(): number {
    const isSmall = (this.openPage.sizes.at(-1) ?? 0) <= smallBlockBytes
    return isSmall ? smallHeadersMax : this.options.store.concurrency
  }

  private decode(block: number, bytes: Uint8Array): BlockHeader {
    try {
      return decodeHeader(blockKey(this.options.id, block), bytes)
    } catch (error) {
      void this.options.onCorrupt(block)
      throw error
    }
  }

  private skipTo(resumePoint: ResumePoint): void {
    if (resumePoint.block <= this.openPage.next) return
    this.openPage = new IndexPage(resumePoint)
    this.unstoredPages = []
    this.pageTails = []
    this.options.onSkipped()
  }

  /** Loads the stored index, once. It must be loaded before {@link addBlock}. */
  load(): Promise<void> {
    this.loading ??= this.loadNow().catch(error => {
      this.loading = undefined
      throw error
    })
    return this.loading
  }

  private async loadNow(): Promise<void> {
    const { markers, store } = this.options
    const start = markers.trim?.resumePoint ?? this.openPage.resumePoint
    const { seal } = markers
    const end = seal === undefined ? undefined : await store.get(seal.key)
    // If the last page is corrupt, `catchUp` finds the end by reading the blocks.
    const indexPage = end === undefined ? undefined : IndexPage.decode(end)
    this.firstPage = Math.floor(start.block / pageBlocks.value)
    const limit =
      indexPage === undefined ? Number.POSITIVE_INFINITY : indexPage.block / pageBlocks.value
    this.pageTails = await this.listPages(this.firstPage, limit)
    const last = await this.page(this.pageTails.length - 1)
    // Likewise if pages are missing.
    if (indexPage !== undefined && this.firstPage + this.pageTails.length >= Math.floor(limit)) {
      this.openPage = indexPage
      this.sealed = true
      this.options.onSealed()
    } else
      this.openPage = new IndexPage(
        last === undefined || last.next < start.block ? start : last.resumePoint,
      )
  }

  /** The tails of the consecutive pages starting at `first`. Pages after a gap are leftovers. */
  private async listPages(first: number, limit: number): Promise<number[]> {
    const { store, id } = this.options
    const tails: number[] = []
    for (let after = beforePage(id, first); ; ) {
      const keys = await store.list(pagePrefix(id), { after, limit: listPageSize })
      for (const key of keys) {
        const { page, tail } = parsePageKey(key)
        if (page !== first + tails.length || page >= limit) return tails
        tails.push(tail)
      }
      if (keys.length < listPageSize) return tails
      after = keys.at(-1) as string
    }
  }

  private async page(i: number): Promise<IndexPage | undefined> {
    const tail = this.pageTails[i]
    if (tail === undefined) return undefined
    const page = this.firstPage + i
    let indexPage = this.pageCache.get(page)
    if (indexPage === undefined) {
      const loading =
        this.pageLoads.get(page) ??
        this.loadPage(i, tail).finally(() => this.pageLoads.delete(page))
      this.pageLoads.set(page, loading)
      indexPage = await loading
    }
    if (indexPage !== undefined) setRecent(this.pageCache, page, indexPage, cachedPagesMax)
    return indexPage
  }

  private async loadPage(i: number, tail: number): Promise<IndexPage | undefined> {
    const key = pageKey(this.options.id, this.firstPage + i, tail)
    const bytes = await this.options.store.get(key)
    if (bytes === undefined) return undefined
    const indexPage = IndexPage.decode(bytes) ?? (await this.rebuild(i))
    if (indexPage.tail !== tail) throw new Error(`the index page ${key} is corrupt: restore it`)
    return indexPage
  }

  /** Rebuilds a corrupt page from the headers of its blocks. */
  private async rebuild(i: number): Promise<IndexPage> {
    const { markers, readHeader } = this.options
    const start = markers.trim?.resumePoint ?? origin
    const first = (this.firstPage + i) * pageBlocks.value
    const before = start.block < first ? await this.page(i - 1) : undefined
    const indexPage = new IndexPage(before?.resumePoint ?? start)
    while (indexPage.next < first + pageBlocks.value) {
      const bytes = await readHeader(indexPage.next)
      if (bytes === undefined) break
      extend(indexPage, this.decode(indexPage.next, bytes))
    }
    return indexPage
  }

  /** Stores full pages, and the partial page after a seal. The next full page or the next open retries a failure. */
  private async storeIndex(): Promise<void> {
    const { store, id, markers } = this.options
    try {
      for (let [full] = this.unstoredPages; full !== undefined; [full] = this.unstoredPages) {
        const page = Math.floor(full.block / pageBlocks.value)
        await store.create(pageKey(id, page, full.tail), [full.encode()])
        if (this.unstoredPages[0] !== full) return
        if (this.pageTails.length === 0) this.firstPage = page
        this.pageTails.push(full.tail)
        setRecent(this.pageCache, page, full, cachedPagesMax)
        this.unstoredPages.shift()
      }
      if (this.sealed && markers.seal === undefined)
        await store.create(sealKey(id, this.tail, this.openPage.next - 1), [this.openPage.encode()])
    } catch {
      // The index is only an optimization: the blocks are readable without it.
    }
  }
}

/** Adds the next block to the page. It is valid only if it links to the last valid block. */
function extend(indexPage: IndexPage, header: BlockHeader): void {
  const isValid = header.kind === 'entries' && header.previous === indexPage.nonce
  if (isValid) {
    if (header.first !== indexPage.tail)
      throw new Error(
        `block ${indexPage.next} begins at ${header.first} instead of ${indexPage.tail}`,
      )
    indexPage.nonce = header.nonce
  }
  indexPage.add(isValid ? header.count : 0, blockBytes(header), header.directoryBytes)
}
