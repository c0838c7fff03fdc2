// The Overview view: health, throughput and latency.

import { fill, h, tiles } from '../dom.ts'
import { bytes, compactCount, count, milliseconds, seconds } from '../format.ts'
import { repeat, type View } from '../view.ts'
import { loadPlots } from './load-plots.ts'

export const overviewView: View = context => {
  const { client, main, signal, stats } = context
  const errors = h('div')
  const problems = h('div')
  const numbers = h('div')
  fill(
    main,
    h('h1', {}, 'Overview'),
    errors,
    problems,
    numbers,
    loadPlots(context, 'Produce latency', [
      { name: 'p50', color: '--blue', value: point => point.p50Ms },
      { name: 'p99', color: '--orange', value: point => point.p99Ms },
    ]),
  )
  let lag = 0
  let topics = 0
  stats.watch(() => {
    const { broker, log, points } = stats
    const last = points.at(-1)
    const open = log?.segments.at(-1)
    fill(
      numbers,
      tiles([
        ['Records in', last === undefined ? '–' : `${compactCount(last.records)}/s`],
        ['Records out', last === undefined ? '–' : `${compactCount(last.fetchRecords)}/s`],
        ['Bytes in', last === undefined ? '–' : `${bytes(last.bytes)}/s`],
        ['Produce p50', milliseconds(last?.p50Ms)],
        ['Produce p99', milliseconds(last?.p99Ms)],
        ['Total lag', compactCount(lag)],
        ['Topics', count(topics)],
        ['Connections', count(broker?.connections ?? 0)],
        ['Loglet', open?.spec ?? '–'],
        ['Tail', count(log?.tail ?? 0)],
        ['Memory', bytes(broker?.rssBytes ?? 0)],
        ['Uptime', seconds((broker?.uptimeMs ?? 0) / 1000)],
      ]),
    )
  }, signal)
  repeat(context, 3000, errors, async () => {
    const admin = client.admin()
    const [health, groups, names] = await Promise.all([
      admin.health(),
      admin.listGroups(),
      admin.listTopics(),
    ])
    lag = groups.reduce((sum, group) => sum + group.lag, 0)
    topics = names.length
    fill(
      problems,
      health.problems.length > 0 &&
        h(
          'section',
          { class: 'problems', 'aria-label': 'Problems' },
          h('h2', {}, `The broker is ${health.status}`),
          h('ul', {}, ...health.problems.map(problem => h('li', {}, problem))),
        ),
    )
  })
}
