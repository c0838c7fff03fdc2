// Shared parts of the plots: frame, light and dark colors, text and axis ticks.

export const width = 860

/** Series colors, as [light, dark] pairs. */
const palette = [
  ['#1f6fbf', '#6cb0f5'],
  ['#c2501a', '#f0955c'],
  ['#2a7f4f', '#63c793'],
  ['#8a4fbf', '#c79bf0'],
  ['#7a6a12', '#d6c04e'],
  ['#b02a5b', '#f07aa6'],
  ['#3b7d86', '#6fc5d1'],
  ['#5d6570', '#a9b2bd'],
] as const

const each = (tone: 0 | 1): string =>
  palette.map(([...pair], i) => `.f${i}{fill:${pair[tone]}}.s${i}{stroke:${pair[tone]}}`).join('')

const darkColors = '.t{fill:#e6edf3}.m{fill:#9aa5b1}.g{stroke:#2d343d}.a{stroke:#9aa5b1}'
const style = `<style>
svg{background:#ffffff}.bg{fill:#ffffff}.t{fill:#1b1f24}.m{fill:#57606a}.g{stroke:#d8dde3}.a{stroke:#57606a}${each(0)}
@media (prefers-color-scheme:dark){svg{background:#12161c}.bg{fill:#12161c}${darkColors}${each(1)}}
</style>`

export function frame(height: number, title: string, parts: readonly string[]): string {
  const size = `viewBox="0 0 ${width} ${height}" width="${width}" height="${height}"`
  const font = `font-family="system-ui, -apple-system, 'Segoe UI', sans-serif" font-size="12"`
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} ${font} role="img">
<title>${escaped(title)}</title>
${style}
<rect class="bg" width="${width}" height="${height}"/>
${parts.join('\n')}
</svg>
`
}

export interface TextOptions {
  readonly anchor?: 'start' | 'middle' | 'end'
  readonly bold?: boolean
  /** CSS class: `t` for text, `m` for muted text, `f0`… for a series. */
  readonly tone?: string
  /** Rotated 90° counterclockwise, for the y axis label. */
  readonly vertical?: boolean
}

export function text(
  x: number,
  y: number,
  content: string,
  { anchor = 'start', bold = false, tone = 't', vertical = false }: TextOptions = {},
): string {
  const at = `x="${fixed(x)}" y="${fixed(y)}"`
  const rotation = vertical ? ` transform="rotate(-90 ${fixed(x)} ${fixed(y)})"` : ''
  const weight = bold ? ' font-weight="600" font-size="14"' : ''
  return `<text ${at} class="${tone}" text-anchor="${anchor}"${weight}${rotation}>${escaped(content)}</text>`
}

export const line = (path: string, tone: string, attributes = ''): string =>
  `<path d="${path}" class="${tone}" fill="none"${attributes === '' ? '' : ` ${attributes}`}/>`

export const fixed = (value: number): string => value.toFixed(1)

/** A one-row legend that starts at `x`. */
export function legend(x: number, y: number, names: readonly string[]): readonly string[] {
  let at = x
  return names.flatMap((name, i) => {
    const parts = [
      `<rect x="${fixed(at)}" y="${fixed(y - 9)}" width="10" height="10" rx="2" class="f${i % palette.length}"/>`,
      text(at + 14, y, name),
    ]
    at += 32 + name.length * 6.6
    return parts
  })
}

/** Round values from 0 to at least `max`, four to six of them. */
export function linearTicks(max: number): readonly number[] {
  const rough = (max > 0 ? max : 1) / 4
  const power = 10 ** Math.floor(Math.log10(rough))
  const step = ([1, 2, 2.5, 5, 10].find(n => n * power >= rough) ?? 10) * power
  const count = Math.ceil((max > 0 ? max : 1) / step)
  return Array.from({ length: count + 1 }, (_, i) => Number((i * step).toPrecision(12)))
}

function escaped(content: string): string {
  return content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
}
