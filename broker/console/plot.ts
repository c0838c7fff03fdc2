// A time series plot that marks switches and failures with vertical lines.

import UPlot from 'uplot'
import type { LoadPoint } from '../../client/index.ts'
import { clockTime, dateTime } from './format.ts'
import { drawMarks } from './plot-marks.ts'
import type { Stats } from './stats.ts'
import { colorOf } from './theme.ts'

export interface Line {
  readonly name: string
  /** The name of a custom property in console.css. */
  readonly color: string
  readonly value: (point: LoadPoint) => number | null
}

const height = 220
/** The time between two points. */
const stepMs = 1000

export class Plot {
  readonly element = document.createElement('div')
  private readonly stats: Stats
  private readonly title: string
  private readonly lines: readonly Line[]
  private readonly plot: UPlot
  private readonly resizes: ResizeObserver

  /** `yMaxFloor` is the lowest upper bound of the y axis, so that small values do not look large. */
  constructor(
    stats: Stats,
    title: string,
    lines: readonly Line[],
    { show, yMaxFloor }: { readonly show: (value: number) => string; readonly yMaxFloor: number },
  ) {
    this.stats = stats
    this.title = title
    this.lines = lines
    this.element.setAttribute('role', 'img')
    // Colors are functions, so that they follow a change of the color scheme.
    const grid = { stroke: () => colorOf('--line'), width: 1 }
    const axis = { stroke: () => colorOf('--dim'), grid, ticks: grid }
    this.plot = new UPlot(
      {
        // A placeholder until the observer reports the real width; small enough not to overflow any screen.
        width: 200,
        height,
        // Timestamps are in milliseconds.
        ms: 1,
        series: [
          { label: 'time', value: (_, at: number | null) => (at === null ? '–' : dateTime(at)) },
          ...lines.map(({ name, color }) => ({
            label: name,
            stroke: () => colorOf(color),
            width: 2,
            points: { show: false, size: 7, fill: () => colorOf(color), filter: isolatedPoints },
            value: (_: UPlot, value: number | null) => (value === null ? '–' : show(value)),
          })),
        ],
        axes: [
          {
            ...axis,
            space: 80,
            label: 'UTC',
            labelSize: 14,
            labelFont: '12px system-ui',
            size: 32,
            values: (_, ticks) => ticks.map(clockTime),
          },
          { ...axis, size: 70, values: (_, values) => values.map(value => show(value)) },
        ],
        // Leave room for the last time label, and for the labels of marks above the lines.
        padding: [null, 30, null, null],
        scales: { y: { range: (_, __, max) => [0, Math.max(max, yMaxFloor) * 1.4] } },
        hooks: { draw: [plot => drawMarks(plot, stats.timeline.marks)] },
      },
      this.data(),
      this.element,
    )
    this.resizes = new ResizeObserver(() => {
      const { clientWidth: width } = this.element
      if (width > 0) this.plot.setSize({ width, height })
    })
    this.resizes.observe(this.element)
  }

  update(): void {
    this.plot.setData(this.data())
    const marks = this.stats.timeline.marks.map(
      ({ at, label }) => `${label} at ${clockTime(at)} UTC`,
    )
    this.element.setAttribute('aria-label', [this.title, ...marks].join('; '))
  }

  close(): void {
    this.resizes.disconnect()
    this.plot.destroy()
  }

  private data(): UPlot.AlignedData {
    const { points } = this.stats.timeline
    // A row without a point interrupts the lines where seconds are missing.
    const rows = points.flatMap((point, i): { at: number; point?: LoadPoint }[] => {
      const { at } = point
      const isLastBeforeGap = (points[i + 1]?.at ?? at) > at + stepMs
      return [{ at, point }, ...(isLastBeforeGap ? [{ at: at + stepMs }] : [])]
    })
    return [
      rows.map(({ at }) => at),
      ...this.lines.map(({ value }) => rows.map(({ point }) => (point ? value(point) : null))),
    ]
  }
}

/** A value between two gaps is on no line, so it is drawn as a point. Under a sparse load, most latencies are. */
function isolatedPoints(plot: UPlot, series: number): number[] {
  const values = Array.from(plot.data[series] ?? [], value => value ?? undefined)
  const isMissing = (i: number): boolean => values[i] === undefined
  return [...values.keys()].filter(i => !isMissing(i) && isMissing(i - 1) && isMissing(i + 1))
}
