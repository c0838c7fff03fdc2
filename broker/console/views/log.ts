// The Log view: the segment chain, the mirror, a form to switch loglets, and the effect of switches on the load.

import type { LogDescription, LogSegment } from '../../../client/index.ts'
import { type Bottleneck, formatBottleneck } from '../../../wire/bottleneck.ts'
import { unnotifiedWarning } from '../../../wire/text/mirror.ts'
import { type Column, numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { card, fill, h, heading, note, refill } from '../dom.ts'
import { count, truncate } from '../format.ts'
import { locationOf } from '../segment-location.ts'
import { clusterDenial, showError, type View } from '../view.ts'
import { loadPlots } from './load-plots.ts'
import { mirrorCard } from './mirror.ts'
import { switchForm } from './switch-form.ts'
import { switchesCard } from './switches.ts'

const colors = 6
/** Maximum number of segments to draw. The table lists all of them. */
const drawnMax = 40
const reasonLengthMax = 40

export const logView: View = context => {
  const { main, signal, stats } = context
  const denial = clusterDenial(context, 'the log')
  if (denial !== undefined) return fill(main, heading(['Log']), denial)
  const errors = h('div')
  const limit = h('div')
  const chain = h('div')
  const mirror = h('div')
  const segments = pagedTable('Segments', segmentColumns, '')
  fill(
    main,
    heading(['Log']),
    note(
      'All topics are stored in one shared log. It is a chain of segments, each with its own kind of storage. ' +
        'The tail is the next position to be written, and this broker has processed the entries below the ' +
        'applied position.',
    ),
    errors,
    limit,
    card('Chain', chain, switchForm(context)),
    mirror,
    loadPlots(context, 'p99 latency', [
      { name: 'append p99', color: '--purple', value: point => point.appendP99Ms },
      { name: 'produce p99', color: '--orange', value: point => point.p99Ms },
    ]),
    switchesCard(context),
    card('Segments', segments.element),
  )
  stats.watch(() => {
    const { log, error, bottleneck } = stats
    if (error === undefined) fill(errors)
    else showError(errors, error)
    refill(limit, error === undefined && bottleneck && bottleneckLine(bottleneck))
    if (log === undefined) return
    refill(chain, ...chainOf(log))
    const warnings = (log.unnotifiedMirrors ?? []).map(spec =>
      h('p', { class: 'bad' }, unnotifiedWarning(spec)),
    )
    refill(mirror, log.mirror && mirrorCard(log.mirror), ...warnings)
    const color = colorsOf(log)
    segments.show(log.segments.map(s => ({ ...s, color: color(s.spec) })).reverse())
  }, signal)
}

function bottleneckLine(bottleneck: Bottleneck): HTMLElement {
  const name = h('strong', {}, `Bottleneck: ${formatBottleneck(bottleneck)}`)
  return h('p', {}, name, h('span', { class: 'dim' }, ` · ${bottleneck.reason}`))
}

/** Assigns each loglet spec a consistent color. */
function colorsOf(log: LogDescription): (spec: string) => string {
  const kinds = [...new Set(log.segments.map(({ spec }) => spec))]
  return spec => `kind-${kinds.indexOf(spec) % colors}`
}

function chainOf(log: LogDescription): readonly HTMLElement[] {
  const color = colorsOf(log)
  const shown = log.segments.slice(-drawnMax)
  const hidden = log.segments.length - shown.length
  const widths = shown.map(({ start, end }) => Math.sqrt((end ?? log.tail) - start + 1))
  const bar = h('div', { class: 'chain', role: 'list', 'aria-label': 'Segment chain' })
  for (const [i, { index, spec, start, end, state }] of shown.entries()) {
    const range = `${count(start)} to ${end === null ? 'now' : count(end)}`
    const item = h(
      'div',
      {
        role: 'listitem',
        class: `segment ${color(spec)} ${state}`,
        title: `segment ${index}, ${spec}, ${range}, ${state}`,
      },
      spec,
      h('small', {}, range),
    )
    item.style.flex = `${widths[i] ?? 1} 1 0`
    bar.append(item)
  }
  const summary = `tail ${count(log.tail)} · applied ${count(log.applied)} · trimmed below ${count(log.trim)}`
  return [
    bar,
    h('p', { class: 'dim' }, hidden > 0 ? `${summary} · ${hidden} older segments hidden` : summary),
    ...(log.stale === undefined ? [] : [h('p', { class: 'bad' }, log.stale)]),
  ]
}

const segmentColumns: readonly Column<LogSegment & { readonly color: string }>[] = [
  numberColumn('Segment', s => s.index, String),
  {
    title: 'Loglet',
    value: s => s.spec,
    cell: s => h('span', {}, h('span', { class: `swatch ${s.color}` }), s.spec),
  },
  numberColumn('Stripes', s => s.stripes),
  numberColumn('From', s => s.start),
  numberColumn('To', s => s.end),
  textColumn('State', s => s.state),
  {
    title: 'Reason',
    value: s => s.reason,
    // The details of a failure can fill several lines.
    cell: ({ reason = '–' }) => h('span', { title: reason }, truncate(reason, reasonLengthMax)),
  },
  { title: 'Stored in', cell: s => h('div', {}, ...locationOf(s).map(line => h('div', {}, line))) },
]
