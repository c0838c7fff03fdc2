// The throughput and latency plots, which the Overview and Log views share.

import { card, h, refill } from '../dom.ts'
import { compactCount, milliseconds } from '../format.ts'
import { type Line, Plot } from '../plot.ts'
import type { ViewContext } from '../view.ts'

const throughputLines: readonly Line[] = [
  { name: 'in', color: '--blue', value: point => point.records },
  { name: 'out', color: '--green', value: point => point.fetchRecords },
]

export function loadPlots(
  { stats, signal }: ViewContext,
  latencyTitle: string,
  latencyLines: readonly Line[],
): HTMLElement {
  const span = 'over the last five minutes'
  const throughput = new Plot(stats, `Records in and out per second ${span}`, throughputLines, {
    show: compactCount,
    yMaxFloor: 10,
  })
  const latency = new Plot(stats, `${latencyTitle} ${span}`, latencyLines, {
    show: milliseconds,
    yMaxFloor: 2,
  })
  const notices = h('div')
  stats.watch(() => {
    throughput.update()
    latency.update()
    refill(notices, ...stats.notices.map(notice => h('p', { class: 'warn' }, notice)))
  }, signal)
  signal.addEventListener('abort', () => {
    throughput.close()
    latency.close()
  })
  const plots = [
    card('Records per second', throughput.element),
    card(latencyTitle, latency.element),
  ]
  return h('div', {}, notices, h('div', { class: 'columns' }, ...plots))
}
