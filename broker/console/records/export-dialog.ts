// Exports the shown records, or all that match the query, to a file. The file is built in the browser's memory.

import type { FoundRecord, SearchOptions, SearchPage } from '../../../client/index.ts'
import { searchLimits } from '../../../wire/search.ts'
import { buttons, download, field, fill, h, modal, note } from '../dom.ts'
import { bytes, count, counted } from '../format.ts'
import { select } from '../forms.ts'
import { showError, type ViewContext } from '../view.ts'
import { wholeDecodedRecord, wholeRecord } from './content.ts'
import { type FileFormat, fileFormats } from './file-formats.ts'
import { GapList } from './gap-list.ts'

const exportRecordsMax = 1_000_000
export const exportBytesMax = 256 << 20

type Page = Pick<SearchPage, 'records' | 'gaps' | 'covered' | 'remaining'>

/** Files list the oldest record first, so that producing one keeps the order of each key. */
export async function exportDialog(
  { client }: ViewContext,
  topic: string,
  search: SearchOptions,
  shown: readonly FoundRecord[],
): Promise<void> {
  const scope = select('scope', {
    shown: `The ${count(shown.length)} shown`,
    all: search.text || search.key ? 'All matches' : 'All that the query selects',
  })
  const extension = select('format', {
    jsonl: 'JSON lines: exact bytes',
    csv: 'CSV: decoded, for spreadsheets',
  })
  const progress = h('progress', { 'aria-label': 'Export progress', hidden: true })
  const outcome = h('div', { role: 'status' })
  const gaps = new GapList()
  const start = h('button', { type: 'button', class: 'main', onclick: () => void run() }, 'Export')
  const cancelling = new AbortController()
  const { signal } = cancelling

  const pages = (): Iterable<Page> | AsyncIterable<Page> => {
    const limit = searchLimits.searchRecordsMax
    if (scope.value === 'all')
      return client.admin().searchRecords(topic, { ...search, order: 'oldest', limit, signal })
    const records = search.order === 'newest' ? shown.toReversed() : shown
    return [{ records, gaps: [], covered: 1, remaining: 0 }]
  }

  /** @returns the parts of the file, and whether it has all records */
  const write = async (format: FileFormat): Promise<[Blob[], records: number, boolean]> => {
    const complete = format.isDecoded ? wholeDecodedRecord : wholeRecord
    const parts = [new Blob([format.head])]
    let [records, size, covered] = [0, 0, 0]
    for await (const page of pages()) {
      const lines: string[] = []
      let pending = 0
      for (const found of page.records) {
        if (records >= exportRecordsMax || size + pending >= exportBytesMax)
          return [[...parts, new Blob(lines)], records, false]
        const line = format.line(
          topic,
          found.truncated ? await complete(client, topic, found, signal) : found,
        )
        lines.push(line)
        pending += line.length
        records++
      }
      const part = new Blob([lines.join('')])
      parts.push(part)
      size += part.size
      covered += page.covered
      gaps.add(page.gaps)
      progress.value = covered / (covered + page.remaining || 1)
      fill(outcome, h('p', { class: 'dim' }, `${count(records)} records, ${bytes(size)}…`))
    }
    return [parts, records, true]
  }

  const run = async (): Promise<void> => {
    const name = `${topic}.${extension.value}`
    const format: FileFormat = fileFormats[extension.value as keyof typeof fileFormats]
    start.disabled = true
    progress.hidden = false
    progress.removeAttribute('value')
    gaps.clear()
    try {
      const [parts, records, isComplete] = await write(format)
      signal.throwIfAborted()
      const file = new Blob(parts, { type: format.mediaType })
      download(name, file)
      const saved = `Saved ${counted(records, 'record')} as ${name} (${bytes(file.size)}).`
      const rest = 'The export stopped at its limit: narrow the query, or use logloom consume.'
      fill(
        outcome,
        h('p', { class: 'good' }, saved),
        !isComplete && h('p', { class: 'warn' }, rest),
      )
      if (isComplete && gaps.element.hidden) close()
    } catch (error) {
      if (!signal.aborted) showError(outcome, error)
    }
    start.disabled = false
    progress.hidden = true
  }

  let close = (): void => {}
  await modal('Export records', undefined, end => {
    close = () => end(undefined)
    const bound = `Oldest first, up to ${count(exportRecordsMax)} records or ${bytes(exportBytesMax)}.`
    return [
      h(
        'div',
        { class: 'controls' },
        field('Records', scope, true),
        field('Format', extension, true),
      ),
      note(bound),
      progress,
      outcome,
      gaps.element,
      buttons(close, start),
    ]
  })
  cancelling.abort()
}
