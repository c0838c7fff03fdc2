/// <reference lib="esnext.temporal" />
// The values of PostgreSQL's parameter `TimeZone`. A plain number counts hours east of UTC, and the offset in a POSIX
// zone such as `GMT+05:30`, which JDBC sends, counts west.

const posixZone = /^(?:<[\w+:-]*>|[a-z]{3,})?([+-]?)(\d\d?)(?::(\d\d))?$/i

/** How PostgreSQL shows a value, or undefined if it is no zone. */
export function parseTimeZone(value: string): string | undefined {
  if (/^[+-]?\d\d?(\.\d+)?$/.test(value)) return parseTimeZone(fixedZone(60 * Number(value)))
  if (/^(utc|z|zulu)$/i.test(value)) return 'UTC'
  try {
    const { timeZoneId } = Temporal.Now.zonedDateTimeISO(zoneIdOf(value))
    if (posixZone.test(value)) return value
    // Temporal also reads a zone from a timestamp.
    return timeZoneId.toLowerCase() === value.toLowerCase() ? timeZoneId : undefined
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

/** The POSIX zone that is so many minutes east of UTC. */
export function fixedZone(minutes: number): string {
  const [hours, rest] = [Math.trunc(Math.abs(minutes) / 60), Math.round(Math.abs(minutes) % 60)]
  const offset = twoDigits(hours) + (rest === 0 ? '' : `:${twoDigits(rest)}`)
  return minutes < 0 ? `<-${offset}>+${offset}` : `<+${offset}>-${offset}`
}

/** An IANA name, or an offset east of UTC such as `+05:30`. @param zone from {@link parseTimeZone} */
export function zoneIdOf(zone: string): string {
  const [, sign, hours, minutes = '00'] = posixZone.exec(zone) ?? []
  if (hours === undefined) return zone
  if (Number(hours) + Number(minutes) === 0) return 'UTC'
  return `${sign === '-' ? '+' : '-'}${hours.padStart(2, '0')}:${minutes}`
}

const twoDigits = (value: number): string => String(value).padStart(2, '0')
