// The broker's comparison of throughput and latency before and after each recent switch.

import type { LoadWindow, SwitchComparison } from '../../../client/index.ts'
import { card, h, refill } from '../dom.ts'
import { bytes, clockTime, count, milliseconds } from '../format.ts'
import type { ViewContext } from '../view.ts'

interface Figure {
  readonly name: string
  readonly value: (window: LoadWindow) => number | null
  readonly show: (value: number) => string
  readonly better: 'higher' | 'lower'
}

const rate = (n: number): string => count(n < 10 ? n : Math.round(n))
const figures: readonly Figure[] = [
  { name: 'Records/s', value: w => w.recordsPerSecond, show: rate, better: 'higher' },
  { name: 'Bytes/s', value: w => w.bytesPerSecond, show: bytes, better: 'higher' },
  { name: 'Produce p50', value: w => w.p50Ms, show: milliseconds, better: 'lower' },
  { name: 'Produce p99', value: w => w.p99Ms, show: milliseconds, better: 'lower' },
]
/** Older switches are collapsed. */
const expandedMax = 3
/** Smaller changes are not colored, because they are usually noise. */
const significantRatio = 1.1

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
  const { index, at, from, to, after, complete, notes } = comparison
  const span = complete ? `measured for ${after.seconds} s` : `measuring, ${after.seconds} s so far`
  return h(
    'article',
    { class: 'switch' },
    h(
      'div',
      {},
      h('h3', {}, `${from} → ${to}`),
      h('p', { class: 'dim note' }, `${clockTime(at)} · segment ${index} · ${span}`),
    ),
    h('dl', {}, ...figures.map(figure => figureItem(figure, comparison))),
    ...notes.map(note => h('p', { class: 'warn note' }, `Note: ${note}.`)),
  )
}

function figureItem({ name, value, show, better }: Figure, comparison: SwitchComparison): Node {
  const { before, after } = comparison
  const [from = null, to = null] = [before, after].map(w => (w.seconds === 0 ? null : value(w)))
  const text = [from, to].map(each => (each === null ? '–' : show(each))).join(' → ')
  const ratio = from !== null && from > 0 && to !== null ? to / from : undefined
  return h(
    'div',
    {},
    h('dt', {}, name),
    h('dd', {}, text),
    ratio !== undefined && h('dd', { class: colorOf(ratio, better) }, `${ratio.toFixed(2)}×`),
  )
}

function colorOf(ratio: number, better: Figure['better']): string {
  const gain = better === 'higher' ? ratio : 1 / ratio
  if (gain >= significantRatio) return 'good'
  return gain <= 1 / significantRatio ? 'bad' : 'dim'
}
