// Generates the setting lists in docs/reference/configuration.md from the broker's settings table. The prose is
// handwritten.

import { settingsByCategory } from '../../../broker/applications/settings.ts'
import type { Setting } from '../../../broker/core/config/settings-table.ts'
import { wrapLines } from '../../harness/wrap-lines.ts'

const durationUnits = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 }
const sizeUnits = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10 }

/** Regenerates the list under each category's heading and prose. A missing category is appended. */
export function withSettings(page: string): string {
  let text = page
  for (const [category, settings] of Object.entries(settingsByCategory)) {
    const heading = `\n## ${category}\n`
    if (!text.includes(heading)) text = `${text.trimEnd()}\n${heading}`
    const start = text.indexOf(heading)
    const next = text.indexOf('\n## ', start + heading.length)
    const end = next < 0 ? text.length : next
    const prose = text.slice(start, end).split(/^- `/m)[0]?.trimEnd()
    const items = Object.entries(settings).map(([name, setting]) => itemOf(name, setting))
    text = `${text.slice(0, start)}${prose}\n\n${items.join('\n')}\n${text.slice(end)}`
  }
  return text
}

function itemOf(name: string, setting: Setting): string {
  const { doc, limit } = setting
  const value = defaultOf(setting)
  const head = value === '' ? `\`${name}\`` : `\`${name}\` (${value})`
  return wrapLines(`- ${head}: ${doc}.${limit === undefined ? '' : ` At the limit: ${limit}.`}`)
}

/** The default, and the range if it is narrower than that of the type. */
function defaultOf({ default: value, unit, min = 1, max }: Setting): string {
  if (typeof value !== 'number') return String(value) === '' ? '' : `\`${String(value)}\``
  const lower = min > 1 ? `; at least ${amount(min, unit)}` : ''
  const upper = max === undefined ? '' : `; at most ${amount(max, unit)}`
  return `${amount(value, unit)}${lower}${upper}`
}

/** Formats a number as it can be typed, with the largest unit that divides it: `10s`, `64MiB`. */
function amount(value: number, unit: Setting['unit']): string {
  if (unit === undefined || unit === '%' || value <= 0) return String(value)
  const units = Object.entries(unit === 'ms' ? durationUnits : sizeUnits)
  const [name, size] = units.find(([, each]) => value % each === 0) ?? ['', 1]
  return `${value / size}${name}${unit === 'bytes/s' ? '/s' : ''}`
}
