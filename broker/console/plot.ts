// A time series plot that marks log switches with vertical lines.

import UPlot from 'uplot'
import type { LoadPoint, SwitchComparison } from '../../client/index.ts'
import { clockTime } from './format.ts'
import type { Stats } from './stats.ts'

export interface Line {
  readonly name: string
  /** The name of a custom property in console.css. */
  readonly color: string
  readonly value: (point: LoadPoint) => number | null
}

const height = 220
/** Rows available for the labels of nearby marks. Labels that do not fit are omitted. */
const labelLines = 5

export class Plot {
  readonly element = document.createElement('div')
  private readonly stats: Stats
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
    this.lines = lines
    this.element.setAttribute('role', 'img')
    this.element.setAttribute('aria-label', title)
    const grid = { stroke: colorOf('--line'), width: 1 }
    const axis = { stroke: colorOf('--dim'), grid, ticks: grid }
    const accent = colorOf('--accent')
    this.plot = new UPlot(
      {
        // A placeholder until the observer reports the real width; small enough not to overflow any screen.
        width: 200,
        height,
        // Timestamps are in milliseconds.
        ms: 1,
        series: [
          {},
          ...lines.map(({ name, color }) => ({
            label: name,
            stroke: colorOf(color),
            width: 2,
            points: { show: false, size: 7, fill: colorOf(color), filter: isolatedPoints },
            value: (_: UPlot, value: number | null) => (value === null ? '–' : show(value)),
          })),
        ],
        axes: [
          { ...axis, space: 80, values: (_, ticks) => ticks.map(clockTime) },
          { ...axis, size: 70, values: (_, values) => values.map(value => show(value)) },
        ],
        // Leave room for the last time label, and for the labels of marks above the lines.
        padding: [null, 30, null, null],
        scales: { y: { range: (_, __, max) => [0, Math.max(max, yMaxFloor) * 1.25] } },
        hooks: { draw: [plot => drawMarks(plot, stats.switches, accent)] },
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
  }

  close(): void {
    this.resizes.disconnect()
    this.plot.destroy()
  }

  private data(): UPlot.AlignedData {
    const { points } = this.stats
    return [points.map(({ at }) => at), ...this.lines.map(({ value }) => points.map(value))]
  }
}

/** A value between two gaps is on no line, so it is drawn as a point. Under a sparse load, most latencies are. */
function isolatedPoints(plot: UPlot, series: number): number[] {
  const values = Array.from(plot.data[series] ?? [], value => value ?? undefined)
  const isMissing = (i: number): boolean => values[i] === undefined
  return [...values.keys()].filter(i => !isMissing(i) && isMissing(i - 1) && isMissing(i + 1))
}

/** Resolves a CSS color for the current theme, because canvas does not support `light-dark()`. */
function colorOf(property: string): string {
  const probe = document.createElement('span')
  probe.style.color = `var(${property})`
  document.body.append(probe)
  const { color } = getComputedStyle(probe)
  probe.remove()
  return color
}

function drawMarks(plot: UPlot, switches: readonly SwitchComparison[], color: string): void {
  const { ctx, bbox } = plot
  ctx.save()
  ctx.strokeStyle = color
  ctx.fillStyle = color
  ctx.textAlign = 'left'
  ctx.font = `${11 * devicePixelRatio}px system-ui, sans-serif`
  /** The right end of the last label in each row. */
  const ends: number[] = []
  for (const { at, to: spec } of switches) {
    const x = plot.valToPos(at, 'x', true)
    if (x < bbox.left || x > bbox.left + bbox.width) continue
    ctx.setLineDash([4, 4])
    ctx.beginPath()
    ctx.moveTo(x, bbox.top)
    ctx.lineTo(x, bbox.top + bbox.height)
    ctx.stroke()
    // Use the first row in which the label overlaps no other.
    const line = [...ends, 0].findIndex(end => end < x)
    if (line >= labelLines) continue
    ends[line] = x + ctx.measureText(spec).width + 8
    ctx.fillText(spec, x + 4, bbox.top + 12 * (line + 1) * devicePixelRatio)
  }
  ctx.restore()
}
