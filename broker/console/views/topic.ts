// The Topic view: a summary, the records, a form to produce a record, and the topic's settings.

import { card, field, fill, form, h, refill, tiles } from '../dom.ts'
import { bytes, count, time } from '../format.ts'
import { repeat, showOutcome, type View, type ViewContext } from '../view.ts'
import { RecordBrowser } from './record-browser.ts'
import { topicSettings } from './topic-settings.ts'

export const topicView: View = (context, topic) => {
  const { client, main } = context
  const errors = h('div')
  const summary = h('div')
  const partition = h('select', { name: 'partition' }, h('option', { value: '' }, 'all'))
  const browser = new RecordBrowser(context, topic, partition)
  fill(
    main,
    h('h1', {}, 'Topic ', h('code', {}, topic)),
    errors,
    summary,
    browser.element,
    card('Produce a record', produceForm(context, topic)),
    topicSettings(context, topic),
  )
  repeat(context, 2000, errors, async () => {
    const found = await client.admin().describeTopic(topic)
    const records = found.partitions.reduce((sum, p) => sum + p.endOffset - p.startOffset, 0)
    const stored = found.partitions.reduce((sum, p) => sum + p.bytes, 0)
    refill(
      summary,
      tiles([
        ['Partitions', count(found.partitions.length)],
        ['Records', count(records)],
        ['Size', bytes(stored)],
        ['Created', time(found.createdAt).slice(0, 19)],
        ...Object.entries(found.config),
        ...(found.owner === undefined ? [] : [['Owner', found.owner] as const]),
      ]),
      found.table === true &&
        h(
          'p',
          {},
          'This topic is the changelog of a ',
          h('a', { href: `#/tables/${encodeURIComponent(topic)}` }, 'table'),
          '.',
        ),
    )
    for (let p = partition.options.length - 1; p < found.partitions.length; p++)
      partition.append(h('option', { value: p }, p))
  })
}

function produceForm({ client, signal }: ViewContext, topic: string): HTMLElement {
  const key = h('input', { name: 'key', autocomplete: 'off' })
  const headers = h('input', { name: 'headers', autocomplete: 'off', placeholder: 'name=value, …' })
  const value = h('textarea', { name: 'value', rows: 2 })
  const outcome = h('div', { 'aria-live': 'polite' })
  const producer = client.producer()
  signal.addEventListener('abort', () => void producer.close().catch(() => {}))
  const send = (): Promise<void> =>
    showOutcome(outcome, async () => {
      const { partition, offset } = await producer.send(topic, {
        ...(key.value === '' ? {} : { key: key.value }),
        value: value.value,
        headers: headersOf(headers.value),
      })
      return `Written to partition ${partition} at offset ${offset}.`
    })
  return h(
    'div',
    {},
    form(
      send,
      field('Key', key),
      field('Headers', headers),
      field('Value', value, true),
      h('button', { class: 'main' }, 'Send'),
    ),
    outcome,
  )
}

/** Parses `name=value, …`. Names may repeat. */
function headersOf(text: string): readonly (readonly [string, string])[] {
  const pairs = text
    .split(',')
    .map(pair => pair.trim())
    .filter(pair => pair !== '')
  return pairs.map(pair => {
    const at = pair.indexOf('=')
    return at < 0 ? [pair, ''] : [pair.slice(0, at).trim(), pair.slice(at + 1).trim()]
  })
}
