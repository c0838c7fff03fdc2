// The record browser of a topic: pages of records or matches, which the broker finds with `searchRecords`.
//
// It follows a topic by polling for the newest records after the last poll. The rows are always contiguous: if more
// records arrive than one poll returns, it starts again from the newest. The cost is thus independent of the topic's
// rate.

import type { FoundRecord, SearchOptions, SearchPage } from '../../../client/index.ts'
import { searchLimits } from '../../../wire/search.ts'
import { field, fill, form, h, notice, refill } from '../dom.ts'
import { count, counted } from '../format.ts'
import { input, select } from '../forms.ts'
import { placeholders } from '../start-position.ts'
import { repeat, showError, type ViewContext } from '../view.ts'
import { wholeDecodedRecord } from './content.ts'
import { exportDialog } from './export-dialog.ts'
import { GapList } from './gap-list.ts'
import { type Query, queryInUrl, searchOptionsOf, startLabels, urlOf } from './query.ts'
import { recordColumns, recordRow } from './row.ts'

const pageRecords = 50
/** Further rows replace those at the other end. */
const rowsMax = 1000
const pollMs = 500
const longScanRecords = 10_000
/** Larger records are loaded on request. */
const recordBytesMax = 16 << 10

/** A query and its progress. */
interface Listing {
  readonly options: SearchOptions
  cursor?: Uint8Array | undefined
  /** Undefined until the first page arrives. */
  end?: Uint8Array | undefined
  scanned: number
  covered: number
  remaining: number
  unstable: number
  keyIndex?: boolean | undefined
  /** The number of records that were found, including those that are no longer shown. */
  found: number
}

export class RecordBrowser {
  readonly element: HTMLElement
  private readonly context: ViewContext
  private readonly topic: string
  private readonly from = select('from', startLabels)
  private readonly at = input('at', { size: 22 })
  private readonly atField = field('Position', this.at)
  private readonly partition = h('select', { name: 'partition' })
  private readonly key = input('key', { placeholder: 'Exact key', size: 16 })
  private readonly text = h('input', {
    type: 'search',
    name: 'q',
    maxlength: searchLimits.searchTextLengthMax,
    placeholder: 'Text in keys, values or headers',
  })
  private readonly pause = button('Pause', () => this.setFollowing(!this.isFollowing))
  private readonly cancel = button('Cancel', () => this.loading?.abort())
  private readonly more = button('Load older', () => void this.loadMore())
  private readonly export = button('Export…', () => this.openExport())
  private readonly status = h('span', { role: 'status' })
  private readonly progress = h('progress', { 'aria-label': 'Search progress' })
  private readonly errors = h('div')
  private readonly gaps = new GapList()
  private readonly empty = h('p', { class: 'dim' })
  private readonly indexHint: HTMLElement
  private readonly body = h('tbody')
  private readonly list: HTMLElement
  private rows: { readonly record: FoundRecord; readonly element: HTMLElement }[] = []
  private listing: Listing | undefined
  private loading: AbortController | undefined
  private isFollowing = false
  /** Aborts the poll in flight, whose result would move the rows. */
  private polling = new AbortController()

  constructor(context: ViewContext, topic: string) {
    this.context = context
    this.topic = topic
    const query = queryInUrl()
    this.from.value = query.from
    this.at.value = query.at
    this.key.value = query.key
    this.text.value = query.q
    this.listPartitions(0, query.partition)
    this.updatePositionField()
    this.from.addEventListener('change', () => {
      this.at.value = ''
      this.updatePositionField()
      if (this.atField.hidden) void this.start()
    })
    this.partition.addEventListener('change', () => void this.start())
    const titles = recordColumns.map(title => h('th', { scope: 'col' }, title))
    this.list = h(
      'div',
      { class: 'record-list', onscroll: () => this.list.scrollTop > 0 && this.setFollowing(false) },
      h('table', { 'aria-label': 'Records' }, h('thead', {}, h('tr', {}, ...titles)), this.body),
    )
    this.body.addEventListener('focusin', () => this.setFollowing(false))
    const followErrors = h('div')
    this.indexHint = notice(
      'Finding a key scans this topic. To index its keys, run ',
      h('code', {}, `logloom topic alter ${topic} --config logloom.key.index=true`),
    )
    this.element = h(
      'section',
      { class: 'card record-browser', 'aria-label': 'Record browser' },
      form(
        () => this.start(),
        field('From', this.from),
        this.atField,
        field('Partition', this.partition),
        field('Key', this.key),
        field('Search', this.text, true),
        h('button', { class: 'main' }, 'Show'),
      ),
      h(
        'div',
        { class: 'toolbar' },
        this.status,
        this.progress,
        this.cancel,
        this.pause,
        this.export,
      ),
      this.errors,
      followErrors,
      this.indexHint,
      this.gaps.element,
      this.list,
      this.empty,
      this.more,
    )
    context.signal.addEventListener('abort', () => {
      this.loading?.abort()
      this.polling.abort()
    })
    void this.start()
    repeat(context, pollMs, followErrors, () => this.poll())
  }

  private updatePositionField(): void {
    this.atField.hidden = this.from.value === 'newest' || this.from.value === 'beginning'
    this.at.placeholder = placeholders[this.from.value] ?? ''
  }

  private listPartitions(partitions: number, selected = this.partition.value): void {
    const values = new Set(['', ...Array.from({ length: partitions }, (_, i) => `${i}`), selected])
    if (values.size === this.partition.length) return
    fill(this.partition, ...Array.from(values, value => h('option', { value }, value || 'All')))
    this.partition.value = selected
  }

  /** Shows the form's query. */
  private async start(): Promise<void> {
    const from = this.from.value as Query['from']
    const query = {
      from,
      at: this.at.value,
      partition: this.partition.value,
      key: this.key.value,
      q: this.text.value,
    }
    history.replaceState(null, '', urlOf(query))
    this.loading?.abort()
    this.loading = undefined
    this.listing = undefined
    this.clear()
    this.setFollowing(from === 'newest' && query.q === '')
    try {
      this.listing = newListing(searchOptionsOf(query))
    } catch (error) {
      this.render()
      return showError(this.errors, error)
    }
    const { listing } = this
    await this.load(listing)
    if (this.listing === listing) await this.explainOffset(listing)
  }

  /** Opens the record at the offset that the query names, or says why it is missing. */
  private async explainOffset(listing: Listing): Promise<void> {
    const { from, key, partition, text } = listing.options
    if (typeof from !== 'number' || key !== undefined || text || this.errors.hasChildNodes()) return
    const [first] = this.rows
    if (first !== undefined && partition === undefined) return
    if (first?.record.offset === from) return first.element.querySelector('button')?.click()
    try {
      const { partitions } = await this.context.client.admin().describeTopic(this.topic)
      const selected = partitions.filter(each => (partition ?? each.partition) === each.partition)
      const end = selected.reduce((max, each) => Math.max(max, each.endOffset), 0)
      const where = partition === undefined ? 'longest partition' : 'partition'
      const reason =
        from >= end
          ? `Offset ${count(from)} has not been written yet: the ${where} ends before offset ${count(end)}.`
          : `There is no record at offset ${count(from)}. It was deleted, or its transaction is open or aborted.`
      if (this.listing === listing) fill(this.errors, notice(reason))
      this.render()
    } catch (error) {
      if (this.listing === listing) showError(this.errors, error)
    }
  }

  private async loadMore(): Promise<void> {
    if (this.listing === undefined || this.loading !== undefined) return
    this.setFollowing(false)
    await this.load(this.listing)
  }

  /** Appends a page of records. An interrupted search can continue, because each step updates the cursor. */
  private async load(listing: Listing): Promise<void> {
    const loading = new AbortController()
    this.loading = loading
    fill(this.errors)
    this.render()
    try {
      for await (const page of this.pages(listing, loading.signal)) {
        this.show(page, 'last')
        this.render()
      }
    } catch (error) {
      if (!loading.signal.aborted) showError(this.errors, error)
    }
    if (this.loading !== loading) return
    this.loading = undefined
    this.render()
  }

  /** Advances the listing by `pageRecords` records. A complete one continues with the records appended since. */
  private async *pages(listing: Listing, signal: AbortSignal): AsyncGenerator<SearchPage> {
    for (let limit = pageRecords; limit > 0; ) {
      const { cursor, end: after, options } = listing
      const request = { ...options, cursor, after, limit, recordBytesMax, signal }
      const page = (await this.context.client.admin().searchRecords(this.topic, request).next())
        .value as SearchPage
      signal.throwIfAborted()
      listing.cursor = page.cursor
      listing.end = page.end ?? after
      listing.scanned += page.scanned
      listing.covered += page.covered
      listing.remaining = page.remaining
      listing.keyIndex = page.keyIndex
      listing.found += page.records.length
      if (cursor === undefined) listing.unstable = page.unstable
      yield page
      limit = page.cursor === undefined ? 0 : limit - page.records.length
    }
  }

  private async poll(): Promise<void> {
    const { listing } = this
    if (!this.isFollowing || this.loading || listing === undefined || document.hidden) return
    // The first page has failed, for example during a restart of the broker.
    if (listing.end === undefined) return this.load(listing)
    const { signal } = this.polling
    const collect = async (source: Listing): Promise<SearchPage[]> => {
      const pages: SearchPage[] = []
      for await (const page of this.pages(source, signal)) pages.push(page)
      return pages
    }
    try {
      const appended: Listing = { ...listing, cursor: undefined }
      const pages = await collect(appended)
      if (appended.cursor === undefined && appended.found <= rowsMax) {
        this.listing = { ...appended, cursor: listing.cursor, remaining: listing.remaining }
        for (const page of pages.reverse()) this.show(page, 'first')
      } else {
        const newest = newListing(listing.options)
        const replacement = await collect(newest)
        this.listing = newest
        this.clear()
        for (const page of replacement) this.show(page, 'last')
      }
      this.render()
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  private setFollowing(isFollowing: boolean): void {
    this.isFollowing = isFollowing
    this.polling.abort()
    this.polling = new AbortController()
    if (isFollowing) this.list.scrollTop = 0
    this.render()
  }

  private clear(): void {
    this.rows = []
    fill(this.body)
    this.gaps.clear()
  }

  private show({ gaps, partitions, records }: SearchPage, position: 'first' | 'last'): void {
    const { client, signal } = this.context
    const options = {
      text: this.listing?.options.text ?? '',
      onExpand: () => this.setFollowing(false),
      loadWhole: (record: FoundRecord) => wholeDecodedRecord(client, this.topic, record, signal),
    }
    const rows = records.map(record => ({ record, element: recordRow(record, options) }))
    this.body[position === 'first' ? 'prepend' : 'append'](...rows.map(row => row.element))
    this.rows[position === 'first' ? 'unshift' : 'push'](...rows)
    for (const { element } of this.rows.splice(0, Math.max(0, this.rows.length - rowsMax))) {
      if (element.classList.contains('expanded')) element.nextElementSibling?.remove()
      element.remove()
    }
    this.gaps.add(gaps)
    this.listPartitions(partitions)
  }

  private render(): void {
    const { listing } = this
    const isLoading = this.loading !== undefined
    const isNewestFirst = listing?.options.order === 'newest'
    const isSearch = Boolean(listing?.options.text) || listing?.keyIndex === false
    this.indexHint.hidden = listing?.keyIndex !== false || listing.scanned < longScanRecords
    const isComplete = listing?.end !== undefined && listing.cursor === undefined
    this.progress.hidden = !(isLoading && isSearch)
    this.cancel.hidden = this.progress.hidden
    this.pause.hidden = !isNewestFirst || !this.cancel.hidden
    this.export.disabled = listing === undefined
    this.more.hidden =
      listing === undefined ||
      (isComplete && isNewestFirst) ||
      (isLoading && (isSearch || this.rows.length === 0))
    refill(this.pause, this.isFollowing ? 'Pause' : 'Follow')
    const direction = isNewestFirst ? 'Load older' : 'Load newer'
    refill(this.more, isSearch && !isComplete ? 'Continue search' : direction)
    this.empty.hidden =
      !isComplete || isLoading || this.rows.length > 0 || this.errors.hasChildNodes()
    const isFromStart = listing?.options.from === 'beginning'
    const nothing = isFromStart
      ? 'There are no records here yet.'
      : 'There are no records from this position on.'
    const none = isSearch || listing?.keyIndex ? 'No match was found.' : nothing
    refill(this.empty, this.isFollowing ? `${none} New ones appear as they arrive.` : none)
    // Screen readers should not announce each step and each poll.
    this.status.setAttribute('aria-busy', String(isLoading || this.isFollowing))
    this.status.classList.toggle('live', this.isFollowing && listing !== undefined)
    if (listing === undefined) return fill(this.status)
    const { covered, found, remaining, scanned, unstable } = listing
    const share = covered / (covered + remaining || 1)
    this.progress.value = share
    const extent = isComplete
      ? `${this.gaps.element.hidden ? 'all ' : ''}${counted(scanned, 'record')}`
      : `${counted(scanned, 'record')} (${Math.floor(share * 100)}%)`
    const result = isSearch
      ? `${counted(found, 'match', 'matches')} in ${extent}`
      : counted(found, 'record')
    const parts = [
      isLoading ? (isSearch ? 'Searching' : 'Loading') : this.isFollowing && 'Following',
      !isLoading && !this.isFollowing && isNewestFirst && !isSearch && 'Paused',
      listing.end !== undefined && result,
      !this.gaps.element.hidden && 'incomplete',
      found > this.rows.length && `the last ${count(this.rows.length)} shown`,
      found > 1 && (isNewestFirst ? 'newest first' : 'oldest first'),
      unstable > 0 && `${counted(unstable, 'record')} hidden by open transactions`,
    ]
    refill(this.status, parts.filter(Boolean).join(' · '))
  }

  private openExport(): void {
    if (this.listing === undefined) return
    this.setFollowing(false)
    const shown = this.rows.map(({ record }) => record)
    void exportDialog(this.context, this.topic, this.listing.options, shown)
  }
}

const button = (label: string, onclick: () => void): HTMLButtonElement =>
  h('button', { type: 'button', onclick }, label)

function newListing(options: SearchOptions): Listing {
  return { options, scanned: 0, covered: 0, remaining: 0, unstable: 0, found: 0 }
}
