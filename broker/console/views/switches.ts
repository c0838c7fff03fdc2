// The broker's verdict on each recent switch, with the throughput and latency before and after it.

import type { LoadWindow, SwitchComparison } from '../../../client/index.ts'
import { describeVerdict } from '../../../wire/text/switch-verdict.ts'
import { card, h, refill } from '../dom.ts'
import { count, dateTime, decimalBytes, milliseconds } from '../format.ts'
import type { ViewContext } from '../view.ts'

interface Figure {
  readonly name: string
  readonly value: (window: LoadWindow) => number | null
  readonly show: (value: number) => string
}

const rate = (n: number): string => count(n < 10 ? n : Math.round(n))
const figures: readonly Figure[] = [
  { name: 'Records/s', value: w => w.recordsPerSecond, show: rate },
  { name: 'Bytes/s', value: w => w.bytesPerSecond, show: decimalBytes },
  { name: 'Produce p50', value: w => w.p50Ms, show: milliseconds },
  { name: 'Produce p99', value: w => w.p99Ms, show: milliseconds },
]
/** Older switches are collapsed. */
const expandedMax = 3
const colors = { gain: 'good', loss: 'bad', 'no-difference': '', 'not-measurable': 'dim' } as const

export function switchesCard({ stats, signal }: ViewContext): HTMLElement {
  const recent = h('div')
  const older = h('div')
  const details = h('details', {}, h('summary', {}, 'Older switches'), older)
  stats.watch(() => {
    const items = stats.switches.toReversed().map(switchItem)
    const none = items.length === 0 && h('p', { class: 'dim' }, 'No switches recorded.')
    refill(recent, none, ...items.slice(0, expandedMax))
    refill(older, ...items.slice(expandedMax))
    details.hidden = items.length <= expandedMax
  }, signal)
  return card('Before and after each switch', recent, details)
}

function switchItem(comparison: SwitchComparison): HTMLElement {
  const { index, at, from, to, before, after, verdict, notes } = comparison
  const { summary, reason } = describeVerdict(comparison)
  const span = `${before.seconds} s of load before, ${after.seconds} s after`
  return h(
    'article',
    { class: 'switch' },
    h(
      'div',
      {},
      h('h3', {}, `${from} → ${to}`),
      h('p', { class: 'dim note' }, `${dateTime(at)} · segment ${index} · ${span}`),
    ),
    h('dl', {}, ...figures.map(figure => figureItem(figure, comparison))),
    h(
      'p',
      { class: 'verdict' },
      h('strong', { class: verdict === undefined ? 'dim' : colors[verdict.outcome] }, summary),
      h('span', { class: 'dim' }, ` · ${reason}`),
    ),
    ...notes.map(note => h('p', { class: 'warn note' }, `Note: ${note}.`)),
  )
}

function figureItem({ name, value, show }: Figure, comparison: SwitchComparison): Node {
  const { before, after } = comparison
  const [from = null, to = null] = [before, after].map(w => (w.seconds === 0 ? null : value(w)))
  const text = [from, to].map(each => (each === null ? '–' : show(each))).join(' → ')
  return h('div', {}, h('dt', {}, name), h('dd', {}, text))
}
