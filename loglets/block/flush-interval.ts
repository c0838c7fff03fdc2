// The `flush=250ms` option: the shortest time between a block and a following partial one. It trades the latency of
// appends for fewer requests.

import { LogletSpecError } from '../contract.ts'

const intervalMsMin = 10
/**
 * A heartbeat may wait for one interval, and a session can expire four seconds after the last one. A client's request
 * may need several appends in a row within its timeout of 30 s.
 */
const intervalMsMax = 2000

/** Parses the value of the option, in ms. @throws {LogletSpecError} */
export function parseFlushInterval(text: string): number {
  const value = /^[1-9][0-9]{0,8}ms$/.test(text) ? Number(text.slice(0, -2)) : Number.NaN
  if (value >= intervalMsMin && value <= intervalMsMax) return value
  throw new LogletSpecError(
    `flush=${text.slice(0, 80)}: use whole milliseconds from ${intervalMsMin}ms to ${intervalMsMax}ms, ` +
      'for example flush=250ms; without flush each block is written as soon as the previous one is stored',
  )
}
