// Other clients may have stored a key in another spelling than SQL would: `2026-01-01T01:00:00+01:00` and
// `2026-01-01 00:00:00+00` are one timestamp. This says which spellings are the same key, and where they sort.

/** The keys `[from, to)`. */
export interface KeyRange {
  readonly from?: string
  readonly to?: string
}

export interface Spellings {
  /** Equal for the spellings of one value. */
  identityOf(key: string): string
  /** Whether SQL writes a key like this. False if that is unknown. */
  isCanonical(key: string): boolean
  /** They contain all spellings of a canonical key, which is one of `count` that are looked up. */
  rangesOf(key: string, count: number): KeyRange[]
}

const everything = (): KeyRange[] => [{}]
const startingWith = (prefix: string): KeyRange => ({ from: prefix, to: `${prefix}\x7f` })
const paddedYears = startingWith('0')
const offsetMsMax = 16 * 3_600_000
const timestamp =
  /^(\d+)-(\d\d)-(\d\d)( \(BC\))?(?:[T ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d*?)0*)?)?(?:Z|([+-])(\d\d):?(\d\d)?)?)?$/

const uuids: Spellings = {
  identityOf: key => key.toLowerCase(),
  isCanonical: key => key === key.toLowerCase(),
  // Each letter doubles the number of ranges, and makes them smaller.
  rangesOf: (key, count) => prefixesOf(key, count <= 4 ? 4 : 2).map(startingWith),
}

const timestamps: Spellings = {
  identityOf: key => instantOf(key)?.join('.') ?? key,
  isCanonical: key => /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d*[1-9])?$/.test(key),
  rangesOf(key) {
    const [ms = Number.NaN] = instantOf(key) ?? []
    const [first = '', last = ''] = [ms - offsetMsMax, ms + offsetMsMax].map(
      time => new Date(time).toJSON()?.slice(0, 16) ?? '',
    )
    if (!/^\d/.test(first) || !/^\d/.test(last)) return everything()
    // On each day, the times after a space sort before those after a T.
    return [{ from: first.replace('T', ' '), to: `${last}\x7f` }, paddedYears]
  },
}

const zonedTimestamps: Spellings = {
  ...timestamps,
  isCanonical: key => key.endsWith('+00') && timestamps.isCanonical(key.slice(0, -3)),
}

const dates: Spellings = {
  identityOf: key => key.replace(/^0+/, ''),
  isCanonical: key => !/^0\d{4}/.test(key),
  rangesOf: () => [paddedYears],
}

const numbers: Spellings = {
  identityOf(key) {
    const [, sign, whole, fraction = '', exponent = 0] =
      /^\s*\+?(-?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?\s*$/i.exec(key) ?? []
    if (whole === undefined) return key
    const digits = (whole + fraction).replace(/^0+/, '')
    const point = digits.length - fraction.length + Number(exponent)
    return digits === '' ? '0' : `${sign}.${digits.replace(/0+$/, '')}e${point}`
  },
  isCanonical: () => false,
  rangesOf: everything,
}

const booleans: Spellings = {
  identityOf: key => String(/^\s*[ty1]/i.test(key)),
  isCanonical: key => key === 'true' || key === 'false',
  rangesOf: everything,
}

/** Undefined for a type whose values have one spelling that a scan accepts. */
export function spellingsOf(type: string): Spellings | undefined {
  if (/^TIMESTAMP[^[]*$/.test(type)) return /ZONE|TZ/.test(type) ? zonedTimestamps : timestamps
  const [, width, scale] = /^DECIMAL\((\d+),(\d+)\)$/.exec(type) ?? []
  if (scale !== undefined) {
    const whole = width === scale ? '' : String.raw`(0|[1-9]\d*)`
    const fraction = scale === '0' ? '' : String.raw`\.\d{${scale}}`
    const canonical = new RegExp(`^(-(?=.*[1-9]))?${whole}${fraction}$`)
    return { ...numbers, isCanonical: key => canonical.test(key) }
  }
  return { DOUBLE: numbers, FLOAT: numbers, UUID: uuids, DATE: dates, BOOLEAN: booleans }[type]
}

/** Sorted, and without overlaps. */
export function mergeRanges(ranges: readonly KeyRange[]): KeyRange[] {
  if (ranges.some(({ from }) => from === undefined)) return everything()
  const merged: Required<KeyRange>[] = []
  const sorted = (ranges as Required<KeyRange>[]).toSorted((a, b) => (a.from < b.from ? -1 : 1))
  for (const range of sorted) {
    const last = merged.at(-1)
    if (last === undefined || range.from > last.to) merged.push(range)
    else if (range.to > last.to) merged[merged.length - 1] = { from: last.from, to: range.to }
  }
  return merged
}

/** The spellings of the longest prefix that has at most so many letters. */
function prefixesOf(key: string, lettersMax: number): string[] {
  let prefixes = ['']
  for (const char of key) {
    const cases = [...new Set([char, char.toUpperCase()])]
    if (cases.length * prefixes.length > 2 ** lettersMax) break
    prefixes = prefixes.flatMap(prefix => cases.map(each => prefix + each))
  }
  return prefixes
}

/** The Unix ms of its whole seconds, and the digits after them. */
function instantOf(key: string): readonly [number, string] | undefined {
  const [, year, month, day, era, h = 0, m = 0, s = 0, digits = '', sign, zh = 0, zm = 0] =
    timestamp.exec(key) ?? []
  if (year === undefined) return undefined
  const date = new Date(0)
  date.setUTCFullYear(era ? 1 - Number(year) : Number(year), Number(month) - 1, Number(day))
  const offset = (sign === '-' ? -1 : 1) * (60 * Number(zh) + Number(zm))
  const ms = date.setUTCHours(Number(h), Number(m) - offset, Number(s))
  return Number.isNaN(ms) ? undefined : [ms, digits]
}
