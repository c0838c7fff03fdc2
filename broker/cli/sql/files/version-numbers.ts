// Detects a column whose trailing zeros may be significant, as in the versions 1.9 and 1.10. Programs write amounts
// either with a fixed number of decimal places, or without trailing zeros.

import type { Example } from './text-file.ts'

const spellingsMax = 10_000

export class VersionDetector {
  /** The first value that equals an earlier one only as a number, and the text of that one. */
  collision: (Example & { readonly other: string }) | undefined
  private padded: (Example & { readonly scale: number }) | undefined
  private scaleMin = Number.POSITIVE_INFINITY
  private readonly spellings = new Map<number, string>()

  /** A value with a trailing zero, if another has fewer decimal places. */
  get example(): Example | undefined {
    return this.padded !== undefined && this.scaleMin < this.padded.scale ? this.padded : undefined
  }

  add(text: string, line: number): void {
    const scale = /^\d+\.([1-9]\d*)$/.exec(text)?.[1]?.length
    if (scale === undefined) return
    this.scaleMin = Math.min(this.scaleMin, scale)
    if (text.endsWith('0') && scale > (this.padded?.scale ?? 0)) this.padded = { text, line, scale }
    const other = this.spellings.get(Number(text)) ?? text
    if (other !== text && this.example !== undefined) this.collision ??= { text, line, other }
    if (this.spellings.size < spellingsMax) this.spellings.set(Number(text), other)
  }
}
