// Draws the marks of a plot as vertical lines with labels. The kinds differ in their dashes as well as their color.

import { colorOf } from './theme.ts'
import type { Mark } from './timeline.ts'

/** The part of a uPlot instance that is needed here. Positions are in device pixels. */
interface Canvas {
  readonly ctx: CanvasRenderingContext2D
  readonly bbox: Readonly<Record<'left' | 'top' | 'width' | 'height', number>>
  valToPos(value: number, scale: string, inDevicePixels: boolean): number
}

const styles = {
  switch: { color: '--accent', dashes: [4, 4] },
  failure: { color: '--bad', dashes: [] },
  info: { color: '--dim', dashes: [1, 3] },
} as const
/** Rows for the labels of nearby marks. Labels that do not fit are omitted, those of the kind `info` first. */
const labelRows = 5

/** Marks outside the plot's time range are skipped. */
export function drawMarks(plot: Canvas, marks: readonly Mark[]): void {
  const { ctx, bbox } = plot
  const px = devicePixelRatio
  const right = bbox.left + bbox.width
  const visible = marks
    .map(mark => ({ ...mark, x: Math.round(plot.valToPos(mark.at, 'x', true)) }))
    .filter(({ x }) => x >= Math.floor(bbox.left) && x <= Math.ceil(right))
    .sort((a, b) => Number(a.kind === 'info') - Number(b.kind === 'info'))
  ctx.save()
  ctx.lineWidth = px
  for (const { kind, x } of visible.toReversed()) {
    ctx.strokeStyle = colorOf(styles[kind].color)
    ctx.setLineDash(styles[kind].dashes.map(length => length * px))
    ctx.beginPath()
    ctx.moveTo(x, bbox.top)
    ctx.lineTo(x, bbox.top + bbox.height)
    ctx.stroke()
  }
  ctx.textAlign = 'left'
  ctx.textBaseline = 'middle'
  ctx.font = `${11 * px}px system-ui, sans-serif`
  const rowHeight = 13 * px
  const rows = Array.from({ length: labelRows }, (): { start: number; end: number }[] => [])
  for (const { kind, label, x } of visible) {
    const width = ctx.measureText(label).width + 6 * px
    // A new mark is at the right edge, where its label would be cut off.
    const start = x + width < ctx.canvas.width ? x + px : Math.max(0, x - px - width)
    const end = start + width
    const row = rows.findIndex(taken => taken.every(each => each.end < start || each.start > end))
    if (row < 0) continue
    rows[row]?.push({ start, end })
    const top = bbox.top + row * rowHeight
    // The background hides the lines of other marks.
    ctx.fillStyle = colorOf('--card')
    ctx.fillRect(start, top, width, rowHeight)
    ctx.fillStyle = colorOf(styles[kind].color)
    ctx.fillText(label, start + 3 * px, top + rowHeight / 2)
  }
  ctx.restore()
}
