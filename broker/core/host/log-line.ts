// Pretty-prints log lines for a terminal: `17:37:20 WARN cannot reach a node node=n2 code=PEER_UNREACHABLE`.

import { styleText } from 'node:util'

const levels: Readonly<Record<number, readonly [string, Parameters<typeof styleText>[0]]>> = {
  20: ['DEBUG', 'dim'],
  30: ['INFO ', 'dim'],
  40: ['WARN ', 'yellow'],
  50: ['ERROR', 'red'],
}

/** Formats one line of pino's JSON output. */
export function prettyLogLine(json: string, hasColors: boolean): string {
  const { level, time, pid: _, msg, ...fields } = JSON.parse(json) as Record<string, unknown>
  const [name, style] = levels[Number(level)] ?? [String(level), 'dim']
  const clock = new Date(Number(time)).toTimeString().slice(0, 8)
  const rest = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${key}=${valueText(value)}`)
    .join(' ')
  const head = hasColors ? styleText(style, name) : name
  return `${clock} ${head} ${String(msg)}${rest === '' ? '' : `  ${rest}`}\n`
}

function valueText(value: unknown): string {
  if (typeof value !== 'string') return JSON.stringify(value)
  return /^[^\s"=]+$/.test(value) ? value : JSON.stringify(value)
}
