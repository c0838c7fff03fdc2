// Whether the strings of one field are times, and in which formats, as far as they have been observed.

import {
  type DateOrder,
  type ParsedTime,
  parseAbbreviatedTime,
  parseTime,
  timeLengthMax,
} from './parse-time.ts'

/** `unambiguous` is a time that needs no date order, and `nonIso` one that DuckDB may not cast. */
export type TimeTrait = 'date' | 'clock' | 'zone' | 'unambiguous' | 'nonIso' | DateOrder | 'either'

/** A field of times may have this many distinct other strings, such as `n/a`, however few times it has. */
const placeholdersMax = 3
/** A string that is not a time counts at most this often, since a placeholder can be frequent. */
const repetitionsMax = 10
const placeholder =
  /^(\W*|#?n\/?a[nt]?|null|nil|none|unknown|undefined|never|tb[ad]|pending|invalid date|[-0: ]+)$/i
const sortablePrefix = /^(\d{4}[-/.]\d\d[-/.]\d\d([T ]\d\d:[\d:.,]+|$)|\d\d:[\d:.]+$)/
const isoTime = /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?(Z|[+-]\d\d(:?\d\d)?| \w+\/.+)?)?)?$/
const digitMark = '#'.charCodeAt(0)
const isDigit = (byte = 0): boolean => byte >= 0x30 && byte <= 0x39

export class StringFormats {
  readonly traits = new Set<TimeTrait>()
  /** The layout of all times so far, if they have the same one and sort correctly as text. Otherwise it is empty. */
  layout: string | undefined
  /** The observed strings that are times. */
  readonly times = new Set<string>()
  private timeCount = 0
  /** The number of distinct strings that are neither times nor usual placeholders. */
  private wordCount = 0
  private otherCount = 0
  private readonly others = new Set<string>()

  add(text: string): void {
    const time = parseTime(text)
    if (time === undefined) {
      if (text === '' || parseAbbreviatedTime(text) !== undefined) return
      const start = text.slice(0, timeLengthMax)
      if (!this.others.has(start) && !placeholder.test(start)) this.wordCount++
      this.others.add(start)
      this.otherCount++
      return
    }
    this.timeCount++
    this.times.add(text)
    for (const trait of listTraits(text, time)) this.traits.add(trait)
    const layout = sortableLayout(text)
    this.layout = (this.layout ?? layout) === layout ? layout : ''
  }

  /** Whether it is ordinary text, in which a time is the exception. */
  get isText(): boolean {
    return this.hasFewTimes || (this.others.size > placeholdersMax && !this.isMostlyTimes)
  }

  get hasTimes(): boolean {
    return this.timeCount > 0 && !this.isText
  }

  /** Whether some strings are evidently no JSON objects or arrays. */
  get hasNonJson(): boolean {
    return [...this.others].some(text => !/^\s*[[{]/.test(text))
  }

  /** Whether a string that is not a time is the exception. */
  get isMostlyTimes(): boolean {
    return (
      !this.hasFewTimes &&
      this.timeCount > Math.min(this.otherCount, repetitionsMax * this.others.size)
    )
  }

  /** Compares distinct values, for a field of a few names of which one is `May 2026`. */
  private get hasFewTimes(): boolean {
    return this.times.size > 0 && this.wordCount >= Math.max(2, this.times.size)
  }

  /** Whether the JSON string at `[from, to)` adds no trait, and with `checksLayout`, also keeps the layout. */
  fits(bytes: Buffer, from: number, to: number, checksLayout: boolean): boolean {
    if (this.isText || this.matchesLayout(bytes, from + 1, to - 1)) return true
    let at = from
    while (at < to && !isDigit(bytes[at])) at++
    if (at === to) return true
    const text = JSON.parse(bytes.toString('utf8', from, to)) as string
    const time = parseTime(text)
    if (time === undefined) return true
    if (checksLayout && this.layout !== '' && this.layout !== sortableLayout(text)) return false
    return listTraits(text, time).every(trait => this.traits.has(trait))
  }

  private matchesLayout(bytes: Buffer, from: number, to: number): boolean {
    const { layout } = this
    if (layout?.length !== to - from) return false
    for (let i = 0; i < layout.length; i++) {
      const code = layout.charCodeAt(i)
      if (code === digitMark ? !isDigit(bytes[from + i]) : code !== bytes[from + i]) return false
    }
    return true
  }
}

/** The text with `#` for each digit outside its zone, or empty if such times do not sort as text. */
function sortableLayout(text: string): string {
  if (!sortablePrefix.test(text) || /[\d\s][ap]\.?m\b/i.test(text)) return ''
  return text.replace(sortablePrefix, prefix => prefix.replace(/\d/g, '#'))
}

function listTraits(
  text: string,
  { date, clock, offsetMinutes, order, problem }: ParsedTime,
): TimeTrait[] {
  const traits: TimeTrait[] = []
  if (date !== '') traits.push('date')
  if (clock !== '') traits.push('clock')
  if (offsetMinutes !== undefined) traits.push('zone')
  if (order !== undefined || problem === undefined) traits.push(order ?? 'unambiguous')
  if (!isoTime.test(text)) traits.push('nonIso')
  return traits
}
