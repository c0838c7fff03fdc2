// Logs to stderr: pino's JSON lines, or text on a terminal. Control characters are stripped from external values, and
// payloads are never logged. Logging never blocks, and repeated warnings are throttled with exponential backoff.

import { pino } from 'pino'
import { prettyLogLine } from './log-line.ts'
import { LogSink } from './log-sink.ts'
import { RepeatedLines } from './repeated-lines.ts'

const textMax = 1000
const controlCharacters = /\p{Cc}/gu

export interface BrokerLogger {
  /** Number of lines dropped because standard error was not read in time, if the logger counts them. */
  readonly dropped?: number
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

export interface ProcessLogger extends BrokerLogger {
  /** Number of lines dropped because standard error was not read in time. */
  readonly dropped: number
  /** Resolves when all lines are written or the flush times out. */
  flush(): Promise<void>
}

/** A logger that writes to standard error. */
export function createLogger(level: string, sink = new LogSink()): ProcessLogger {
  const { isTTY } = process.stderr
  const hasColors = isTTY && process.stderr.hasColors()
  const format = (line: string): string => (isTTY ? prettyLogLine(line, hasColors) : line)
  const notice = (dropped: number): string => {
    const msg = 'log lines were dropped because stderr was not read in time'
    return format(
      `${JSON.stringify({ level: 40, time: Date.now(), pid: process.pid, dropped, msg })}\n`,
    )
  }
  const logger = pino(
    { level, base: { pid: process.pid } },
    { write: line => sink.write(format(line), notice) },
  )
  const repeated = new RepeatedLines()
  const throttled =
    (write: (fields: object, message: string) => void) =>
    (fields: object, message: string): void => {
      const cleaned = sanitize(fields)
      const key = throttleKey(cleaned, message)
      const omitted = key === undefined ? 0 : repeated.admit(key, performance.now())
      if (omitted === undefined) return
      write(omitted === 0 ? cleaned : { ...cleaned, omittedBefore: omitted }, message)
    }
  return {
    info: (fields, message) => logger.info(sanitize(fields), message),
    warn: throttled((fields, message) => logger.warn(fields, message)),
    error: throttled((fields, message) => logger.error(fields, message)),
    flush: () => sink.flush(),
    get dropped() {
      return sink.dropped
    },
  }
}

export const silentLogger: BrokerLogger = { info: () => {}, warn: () => {}, error: () => {} }

/**
 * The key under which a line is throttled. It omits numbers such as positions and durations, which differ each time.
 * Undefined for client audit lines, which are rate-limited at their source and which log processors count.
 */
function throttleKey(
  fields: Readonly<Record<string, unknown>>,
  message: string,
): string | undefined {
  if ('mechanism' in fields) return undefined
  const stableFields = Object.entries(fields).filter(([, value]) => typeof value !== 'number')
  const error = String(fields['error']).replace(/\d+/g, '#')
  return JSON.stringify([message, { ...Object.fromEntries(stableFields), error }])
}

function sanitize(fields: object): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [key, sanitizeValue(value)]),
  )
}

function sanitizeValue(value: unknown): unknown {
  if (typeof value === 'string') return value.replace(controlCharacters, ' ').slice(0, textMax)
  return Array.isArray(value) ? value.map(sanitizeValue) : value
}
