// One record: a compact row, and the details that it expands to. Contents become text nodes, and invisible characters
// are shown as escapes, so a record cannot change or disguise what the page shows.

import type { FoundRecord } from '../../../client/index.ts'
import type { Decoded } from '../../../wire/schemas.ts'
import { copyText } from '../clipboard.ts'
import { escapeCharacter, fill, h } from '../dom.ts'
import { bytes, count, pretty, spacedHex, truncate } from '../format.ts'
import { showError } from '../view.ts'
import { textOf, timeOf } from './content.ts'
import { urlOf } from './query.ts'

export const recordColumns = ['Time (UTC)', 'Partition', 'Offset', 'Key', 'Value']

const previewLengthMax = 200
/** About this many pixels of the window's width make room for one character of a value. */
const pixelsPerCharacter = 18
const detailLengthMax = 100_000
const headersShownMax = 200
const headerLengthMax = 2000
const schemaFormats: Readonly<Record<string, string>> = {
  AVRO: 'Avro',
  PROTOBUF: 'Protobuf',
  JSON: 'JSON Schema',
}
/** Controls, bidirectional and zero-width characters. Line feeds, tabs and the emoji selector are harmless. */
const invisible = /((?:(?![\n\t]|\ufe0f)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{DI}])+)/u

export interface RowOptions {
  /** The search text, which is highlighted. */
  readonly text: string
  readonly onExpand: () => void
  readonly loadWhole: (record: FoundRecord) => Promise<FoundRecord>
}

export function recordRow(record: FoundRecord, options: RowOptions): HTMLElement {
  const { offset, partition, timestamp, truncated } = record
  const escaped = options.text
    .split(/":\s*/)
    .map(part => RegExp.escape(part))
    .join('": ?')
  const pattern = escaped === '' ? undefined : new RegExp(`(${escaped})`, 'iu')
  let details: HTMLElement | undefined
  const toggle = (event: Event): void => {
    // Selecting text in the row is not a click on it.
    if (event.target !== button && getSelection()?.isCollapsed === false) return
    const isExpanded = row.classList.toggle('expanded')
    button.setAttribute('aria-expanded', String(isExpanded))
    if (!isExpanded) return details?.remove()
    details ??= h('tr', { class: 'details' }, detailsOf(record, options, pattern))
    row.after(details)
    options.onExpand()
  }
  const label = `${timeOf(timestamp)}, partition ${partition}, offset ${offset}`
  const button = h(
    'button',
    { type: 'button', 'aria-expanded': 'false', 'aria-label': label },
    timeOf(timestamp),
  )
  const preview = (content: Uint8Array | null, decoded: Decoded, absent: string): Node[] => {
    if (content === null) return [tag(absent)]
    if (content.length === 0 && decoded === undefined) return [tag(truncated ? '…' : 'empty')]
    const text = textOf(content, decoded, truncated)
    if (text === undefined)
      return [tag(decoded ? 'not decoded' : 'binary'), new Text(spacedHex(content.subarray(0, 64)))]
    const matchAt = pattern === undefined ? 0 : text.search(pattern)
    // A match that would be out of view moves to the middle.
    const visible = Math.min(80, innerWidth / pixelsPerCharacter)
    const from = matchAt > visible ? matchAt - Math.floor(visible / 2) : 0
    const part = text.slice(from, from + previewLengthMax)
    const rest = text.length > from + previewLengthMax ? '…' : ''
    return [visibleText(`${from > 0 ? '…' : ''}${part}${rest}`, pattern)]
  }
  const row = h(
    'tr',
    { class: 'record', onclick: toggle },
    h('td', {}, button),
    h('td', {}, partition),
    h('td', {}, offset),
    h('td', {}, ...preview(record.key, record.decodedKey, 'null')),
    h('td', {}, ...preview(record.value, record.decodedValue, 'tombstone')),
  )
  return row
}

function detailsOf(record: FoundRecord, options: RowOptions, pattern?: RegExp): HTMLElement {
  const { headers, offset, partition, truncated } = record
  const outcome = h('div', { role: 'status' })
  const action = (label: string, work: () => Promise<void>): HTMLElement =>
    h(
      'button',
      { type: 'button', onclick: () => void work().catch(e => showError(outcome, e)) },
      label,
    )

  const section = (name: 'key' | 'value', decoded: Decoded, absent: string): HTMLElement => {
    const content = record[name]
    const title = h('h3', {}, name === 'key' ? 'Key' : 'Value')
    if (content === null) return h('section', {}, h('div', {}, title, tag(absent)))
    const text = textOf(content, decoded, truncated)
    const shown =
      text === undefined
        ? hexDump(content.subarray(0, detailLengthMax / 4))
        : pretty(text, detailLengthMax).slice(0, detailLengthMax)
    const copy = async (): Promise<void> => {
      await copyText(text ?? content.toHex())
      fill(outcome, h('span', { class: 'good' }, `Copied the ${name}.`))
    }
    const size = content.length === 0 ? 'empty' : bytes(content.length)
    const facts = [formatOf(text, decoded), !truncated && size].filter(Boolean).join(' · ')
    return h(
      'section',
      {},
      h(
        'div',
        {},
        title,
        h('span', { class: 'dim' }, facts),
        !truncated && action(`Copy ${name}`, copy),
      ),
      decoded?.error !== undefined &&
        h('p', { class: 'warn' }, visibleText(`Not decoded: ${decoded.error}`)),
      decoded === undefined &&
        content[0] === 0 &&
        content.length > 5 &&
        h(
          'p',
          { class: 'dim' },
          'To decode records with a schema, register it for this topic, or set schemaRegistryUrl on the broker.',
        ),
      shown !== '' &&
        h('pre', { tabindex: 0, class: text === undefined && 'hex' }, visibleText(shown, pattern)),
      shown.length >= detailLengthMax &&
        h('p', { class: 'dim' }, 'Only the beginning is shown. Copy or export it for the rest.'),
    )
  }

  const headerRows = headers.slice(0, headersShownMax).flatMap(([name, content]) => {
    const text = textOf(content, undefined, truncated) ?? `0x${content.toHex()}`
    const part = (whole: string): Node =>
      whole === '' ? tag('empty') : visibleText(truncate(whole, headerLengthMax), pattern)
    return [h('dt', {}, part(name)), h('dd', {}, part(text))]
  })
  const more = headers.length - headersShownMax
  const link = urlOf({ from: 'offset', at: `${offset}`, partition: `${partition}`, key: '', q: '' })
  const load = async (): Promise<void> => {
    fill(outcome, 'Loading…')
    const whole = detailsOf(await options.loadWhole(record), options, pattern)
    cell.replaceWith(whole)
    whole.querySelector('a')?.focus({ preventScroll: true })
  }
  const cell = h(
    'td',
    { colspan: recordColumns.length },
    h(
      'div',
      { class: 'facts' },
      h('a', { href: link }, `Partition ${partition}, offset ${offset}`),
      h('span', { class: 'dim' }, `${bytes(record.bytes)}${truncated ? ', shown in part' : ''}`),
      truncated && action('Load the whole record', load),
      outcome,
    ),
    section('key', record.decodedKey, 'null'),
    section('value', record.decodedValue, 'tombstone'),
    headers.length > 0 &&
      h(
        'section',
        {},
        h('div', {}, h('h3', {}, 'Headers')),
        h('dl', {}, ...headerRows),
        more > 0 && h('p', { class: 'dim' }, `and ${count(more)} more`),
      ),
  )
  return cell
}

function formatOf(text: string | undefined, decoded: Decoded): string {
  if (decoded?.schema === undefined) return text === undefined ? 'binary' : 'text'
  const { guid, id, type } = decoded.schema
  return `${schemaFormats[type] ?? type} · schema ${id ?? guid}`
}

const tag = (text: string): HTMLElement => h('span', { class: 'tag' }, text)

/** The text with its invisible characters as escapes, and the matches of `pattern` marked. */
export function visibleText(text: string, pattern?: RegExp): Node {
  const marked = (part: string): Node[] =>
    (pattern ? part.split(pattern) : [part]).map((piece, i) =>
      i % 2 === 0 ? new Text(piece) : h('mark', {}, piece),
    )
  const fragment = new DocumentFragment()
  for (const [i, part] of text.split(invisible).entries())
    if (i % 2 === 0) for (const node of marked(part)) fragment.append(node)
    else fragment.append(h('span', { class: 'escape' }, Array.from(part, escapeCharacter).join('')))
  return fragment
}

/** Lines of 16 bytes, each with its position and its ASCII characters. */
function hexDump(content: Uint8Array): string {
  const lines: string[] = []
  for (let at = 0; at < content.length; at += 16) {
    const line = content.subarray(at, at + 16)
    const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, '.')
    lines.push(`${at.toString(16).padStart(4, '0')}  ${spacedHex(line).padEnd(47)}  ${ascii}`)
  }
  return lines.join('\n')
}
