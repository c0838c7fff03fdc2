// Recognizes dates and times in strings: ISO 8601, RFC 2822, the Common Log Format, and the usual numeric and English
// formats. Unlike `Date.parse` and DuckDB's casts, it never guesses a century, a zone, or the order of day and month.

export type DateOrder = 'dmy' | 'mdy'

export interface ParsedTime {
  /** `YYYY-MM-DD`, or empty for a time of day. */
  readonly date: string
  /** `HH:MM:SS` and a fraction without trailing zeros, or empty for a date. */
  readonly clock: string
  readonly offsetMinutes?: number | undefined
  /** For a date like `1/2/2026`, which of its readings are valid. */
  readonly order?: DateOrder | 'either' | undefined
  /** Why its instant is unknown, as a predicate of the string. */
  readonly problem?: string | undefined
}

export const timeLengthMax = 100
const months =
  'january february march april may june july august september october november december'.split(' ')
/** Those of RFC 2822, except CST, which is also China's. */
const zoneHours: Record<string, number> = {
  EST: -5,
  EDT: -4,
  CDT: -5,
  MST: -7,
  MDT: -6,
  PST: -8,
  PDT: -7,
}

const isoTime =
  /^(\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8]))[T ]((?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d)(?:(\.\d*[1-9])0*|\.0+)?Z$/
const clockAndZone = new RegExp(
  String.raw`(?:^|,? (?:at )?|(?<=\d)[Tt_]|(?<=\d{4}):)(\d\d?):([0-5]\d)(?::([0-5]\d|60)(?:[.,](\d+))?)?` +
    String.raw`(?: ?([AaPp])\.?[Mm]\.?)?(?: ?([Zz]|UTC?|GMT))?(?: ?([+-])(\d\d?)(?::?([0-5]\d))?)?` +
    String.raw`( [A-Z]{2,4}T| MSK| UTC| [A-Z][a-z]+/[\w/-]+|\[[\w/+-]+\]| \([^()]+\))?( \d{4})?$`,
)
const weekday = /^(mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? /i
const yearFirst = /^(\d{4})(?:([-/])(\d\d?|[a-z]{3})\2(\d\d?)|([.:])(\d\d)\5(\d\d))$/i
const yearLast = /^(\d\d?)([-/.])(\d\d?)\2([12]\d{3}|9999)$/
/** Versions and ids such as `2.1.1000` and `1001-1-2`: a one-digit part beside an unlikely year. */
const identifier = /^(?=.*\b\d\b)(?!.*\b(1[6-9]|2[01]|99)\d\d\b)[-.\d]+$/
const dayAndName = /^(?:(\d\d?)(?:st|nd|rd|th|\.)?[-/ ])?([a-z]{3,9})\.?,?[-/ ](\d{4})$/i
const nameAndDay = /^([a-z]{3,9})\.?[-/ ](\d\d?)(?:st|nd|rd|th)?,?[-/ ](\d{4})$/i
const shortYear =
  /^[0-3]?\d(\/[0-3]?\d\/|[- ](jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec)[- ])\d\d$/i
const otherLanguage = /^[0-3]?\d\.? (de )?\p{L}{3,10}\.? (de )?(19|20)\d\d$/u

/** @returns undefined if the whole string is not a date or a time */
export function parseTime(text: string, order?: DateOrder): ParsedTime | undefined {
  const iso = isoTime.exec(text)
  if (iso !== null) {
    return { date: iso[1] as string, clock: `${iso[2]}${iso[3] ?? ''}`, offsetMinutes: 0 }
  }
  if (text.length > timeLengthMax || !/\d\d/.test(text)) return undefined
  const plain = text
    .trim()
    .replace(/\s\s+|[^\S ]/g, ' ')
    .replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)/, '$1-$2-$3T$4:$5:$6')
    .replace(/(?<=:\d\d)( \d{4})( [+-]\d{4})$/, '$2$1')
  const match = clockAndZone.exec(plain)
  if (match === null) return parseDate(plain, order)
  const [
    ,
    hour,
    minute,
    second = '00',
    fraction = '',
    meridiem,
    utc,
    sign,
    hours,
    minutes = 0,
    zone,
    year = '',
  ] = match
  const rest = plain.slice(0, match.index) + year
  const day: ParsedTime | undefined =
    rest === '' ? { date: '', clock: '' } : (parseDate(rest, order) ?? parseIncompleteDate(rest))
  // Without a date, it may be a duration.
  const hourMax = meridiem ? 12 : rest === '' ? 99 : 24
  if (day === undefined || Number(hour) > hourMax) return undefined
  // `10:00-11:00` is a range.
  if (rest === '' && (sign ?? zone) !== undefined) return undefined
  const hour24 = meridiem ? (Number(hour) % 12) + (/p/i.test(meridiem) ? 12 : 0) : Number(hour)
  const clock = `${pad(hour24)}:${minute}:${second}${`.${fraction}`.replace(/\.?0*$/, '')}`
  let offsetMinutes = utc === undefined ? undefined : 0
  let { problem } = day
  if (sign !== undefined) {
    offsetMinutes = Number(`${sign}1`) * (60 * Number(hours) + Number(minutes))
  } else if (utc === undefined && zone !== undefined) {
    offsetMinutes = 60 * (zoneHours[zone.trim()] ?? 0)
    if (offsetMinutes === 0) problem = 'has a time zone without an offset'
  }
  return { date: day.date, clock, offsetMinutes, order: day.order, problem }
}

function parseDate(text: string, order: DateOrder | undefined): ParsedTime | undefined {
  if (identifier.test(text)) return undefined
  const plain = text.replace(weekday, '').replace(/^(\d{4})年(\d\d?)月(\d\d?)日$/, '$1-$2-$3')
  const [, year, , month, day, , paddedMonth, paddedDay] = yearFirst.exec(plain) ?? []
  if (year !== undefined) return validDate(year, month ?? paddedMonth, day ?? paddedDay)
  const [, first, separator, second, last] = yearLast.exec(plain) ?? []
  if (last !== undefined) {
    const [dmy, mdy] = [validDate(last, second, first), validDate(last, first, second)]
    return separator === '.' ? dmy : chooseReading(dmy, mdy, order)
  }
  const [, namedDay = '1', name, namedYear] =
    dayAndName.exec(plain.replace(nameAndDay, '$2 $1 $3')) ?? []
  const named = namedYear === undefined ? undefined : validDate(namedYear, name, namedDay)
  if (named !== undefined) return named
  if (shortYear.test(plain)) return unknownTime('has a two-digit year')
  return otherLanguage.test(plain) ? unknownTime('is not a valid date in English') : undefined
}

/** These are dates only if a time of day follows. */
function parseIncompleteDate(text: string): ParsedTime | undefined {
  if (/^\d\d?([-./])\d\d?\1\d\d$/.test(text)) return unknownTime('has a two-digit year')
  return /^[a-z]{3} \d\d?$/i.test(text) && parseDate(`${text} 2000`, undefined)
    ? unknownTime('has no year')
    : undefined
}

function chooseReading(
  dmy: ParsedTime | undefined,
  mdy: ParsedTime | undefined,
  expected: DateOrder | undefined,
): ParsedTime | undefined {
  const time = expected === 'mdy' ? (mdy ?? dmy) : (dmy ?? mdy)
  const order = dmy && mdy ? 'either' : dmy ? 'dmy' : 'mdy'
  let problem: string | undefined
  if (order === 'either' && expected === undefined && dmy?.date !== mdy?.date) {
    problem = 'may have its day or its month first'
  } else if (order !== 'either' && order !== (expected ?? order)) {
    problem = 'has its day and month in a different order than the other values'
  }
  return time && { ...time, order, problem }
}

function validDate(year: string, name = '', day = ''): ParsedTime | undefined {
  const month = Number(name) || 1 + months.findIndex(each => each.startsWith(name.toLowerCase()))
  const days = Number(day) <= 28 ? 28 : new Date(Date.UTC(Number(year), month, 0)).getUTCDate()
  const isValid = month >= 1 && month <= 12 && Number(day) >= 1 && Number(day) <= days
  return isValid ? { date: `${year}-${pad(month)}-${pad(Number(day))}`, clock: '' } : undefined
}

/** For the formats that count as times only if the other operand is one, such as `20260131` and `2026/01`. */
export function parseAbbreviatedTime(text: string): ParsedTime | undefined {
  const expanded = text
    .replace(/^(\d{4})(\d\d)(\d\d)$/, '$1-$2-$3')
    .replace(/^(\d{8})(\d{6})$/, '$1T$2')
    .replace(/^(\d{4})[-/](\d\d)$/, '$1-$2-01')
    .replace(/^[-/\d]{10}[T ]\d\d$/, '$&:00')
  if (expanded !== text) return parseTime(expanded)
  const isUnknown = /^(1\d{9}(\d{3}|\.\d+)?|\d\d([-.])\d\d\3\d\d|\d{4}-W\d\d(-\d)?)$/.test(text)
  return isUnknown ? unknownTime('is not a time in a known format') : undefined
}

/** Text that is equal for equal instants, and that sorts in their order. A time without a zone is in UTC. */
export function toTimeKey({ date, clock, offsetMinutes = 0 }: ParsedTime): string {
  if (date === '') return clock
  if (offsetMinutes === 0 && clock < '24') return `${date}T${clock || '00:00:00'}`
  const minutes = 60 * Number(clock.slice(0, 2)) + Number(clock.slice(3, 5)) - offsetMinutes
  if (minutes >= 0 && minutes < 24 * 60) return `${date}T${formatMinutes(minutes)}${clock.slice(5)}`
  const utc = new Date(Date.parse(date) + minutes * 60_000).toISOString()
  // The year 10000 starts with a plus sign, which sorts before the digits.
  return utc.slice(0, -':00.000Z'.length).replace('+', '~') + clock.slice(5)
}

/** ISO 8601, with the original offset. */
export function toIsoTime({ date, clock, offsetMinutes: offset }: ParsedTime): string {
  if (date === '' || clock === '') return date + clock
  const zone =
    offset === undefined ? '' : (offset < 0 ? '-' : '+') + formatMinutes(Math.abs(offset))
  return `${date}T${clock}${zone}`
}

const unknownTime = (problem: string): ParsedTime => ({ date: '?', clock: '', problem })
const pad = (value: number): string => String(value).padStart(2, '0')
const formatMinutes = (minutes: number): string =>
  `${pad(Math.floor(minutes / 60))}:${pad(minutes % 60)}`
