// Parses and formats human-readable durations and sizes.
//
//   90s   1.5h   1h30m   7d      10GiB (2^30 bytes each)   10GB (10^9 bytes each)
//
// Guarantees: ambiguous units such as `10G` and `5M` are rejected. So is a bare number, whose meaning is up to the
// caller.

const unitsMs = [604_800_000, 86_400_000, 3_600_000, 60_000, 1000, 1]
const amount = String.raw`(\d{1,15}(?:\.\d{1,9})?)`
/** Units in descending order, each at most once. */
const durationPattern = new RegExp(
  `^${['w', 'd', 'h', 'm', 's', 'ms'].map(unit => `(?:${amount}${unit})?`).join('')}$`,
)
const sizePattern = new RegExp(`^${amount} ?([kmgt]?)(i?)b$`, 'i')

/** Examples for error messages. */
export const durationExamples = '500ms, 30s, 5m, 1h30m, 7d'
export const sizeExamples = '512KiB, 10MiB, 1GiB, 10GB'

/** Converts `1h30m` to whole milliseconds. Returns undefined for invalid input or a missing unit. */
export function parseDuration(text: string): number | undefined {
  const match = durationPattern.exec(text)
  if (match === null || text === '') return undefined
  const ms = unitsMs.reduce((sum, unit, i) => sum + Number(match[i + 1] ?? 0) * unit, 0)
  return roundToSafeInteger(ms)
}

/** Converts `10GiB` to whole bytes. Returns undefined for invalid input or a missing unit. */
export function parseSize(text: string): number | undefined {
  const [, number, prefix = '', binary] = sizePattern.exec(text) ?? []
  if (number === undefined || (prefix === '' && binary !== '')) return undefined
  const power = ['', 'k', 'm', 'g', 't'].indexOf(prefix.toLowerCase())
  return roundToSafeInteger(Number(number) * (binary === '' ? 1000 : 1024) ** power)
}

/** The display name, examples and parser for each kind of quantity. */
export const quantities = {
  ms: { name: 'time', examples: durationExamples, parse: parseDuration },
  bytes: { name: 'size', examples: sizeExamples, parse: parseSize },
} as const

function roundToSafeInteger(value: number): number | undefined {
  const whole = Math.round(value)
  return Number.isSafeInteger(whole) ? whole : undefined
}

/** Formats bytes in a readable unit: `212.0 MiB`. */
export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let value = bytes
  let unit = 0
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024
    unit++
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`
}

/** Formats a duration so that {@link parseDuration} reads it back: `1d`, `90m`, `1500ms`. */
export function formatExactDuration(ms: number): string {
  const at = unitsMs.findIndex((unitMs, i) => i > 0 && ms % unitMs === 0)
  return `${ms / (unitsMs[at] ?? 1)}${['w', 'd', 'h', 'm', 's'][at] ?? 'ms'}`
}

/** Formats a duration, rounded to a single unit: `40 s`, `5 min`, `3 h`, `2 d`. */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, ms) / 1000
  if (seconds < 120) return `${Math.round(seconds)} s`
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} d`
}
