// Finds plain text in records. It ignores case and Unicode normalization, and sees through JSON escapes, so "müller"
// matches `MÜLLER` and `M\u00fcller`. The space after the colon of a JSON member is optional, so text that was copied
// from indented JSON matches compact JSON.

import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { type BatchRecord, utf8 } from '../../../../wire/batches/batch-body.ts'
import type { DecodedFields } from '../../../../wire/schemas.ts'

/** The most that is searched without yielding to the event loop. */
export const chunkLength = 64 << 10
/** JSON may be nested in JSON strings, which escapes it again. */
const escapeDepthMax = 3
/** Bounds the stored length of a character of the search text, decomposed and escaped. */
const bytesPerCharacterMax = 27

type Fields = Pick<BatchRecord, 'key' | 'value' | 'headers'>
type Field = Uint8Array | string | null

export class TextMatcher {
  private readonly variants: readonly string[]
  private readonly overlap: number

  constructor(text: string) {
    const folded = fold(text)
    const respaced = ['":', '": '].map(colon => folded.replace(/":\s*/g, colon))
    this.variants = [...new Set([folded, ...respaced])]
    this.overlap = folded.length * bytesPerCharacterMax
  }

  /** For records of up to {@link chunkLength} bytes. A field that was decoded is searched as its JSON text. */
  matches({ headers, key, value }: Fields, decoded?: DecodedFields): boolean {
    if (this.isIn(decoded?.value?.json ?? value) || this.isIn(decoded?.key?.json ?? key))
      return true
    return headers.some(([name, bytes]) => this.isIn(name) || this.isIn(bytes))
  }

  /** Like {@link matches}, for records of any size. */
  async matchesSliced({ headers, key, value }: Fields, decoded?: DecodedFields): Promise<boolean> {
    const fields: Field[] = [decoded?.value?.json ?? value, decoded?.key?.json ?? key]
    for (const header of headers) fields.push(...header)
    for (const field of fields.filter(each => each !== null))
      for (let at = 0; at < field.length; at += chunkLength) {
        const wait = yieldIfNeeded()
        if (wait !== undefined) await wait
        const isWhole = field.length <= chunkLength
        if (this.isIn(isWhole ? field : field.slice(at, at + chunkLength + this.overlap)))
          return true
      }
    return false
  }

  private isIn(field: Field): boolean {
    if (field === null) return false
    let text = typeof field === 'string' ? field : utf8.decode(field)
    for (let depth = 0; ; depth++) {
      const folded = fold(text)
      if (this.variants.some(variant => folded.includes(variant))) return true
      if (depth === escapeDepthMax || !text.includes('\\')) return false
      text = unescapeJson(text)
    }
  }
}

/** Converting both ways also equates ß with SS, and ς with σ. The dot of the Turkish İ is dropped. */
function fold(text: string): string {
  if (!/[\u0080-\uffff]/.test(text)) return text.toUpperCase()
  return text.toLowerCase().toUpperCase().replaceAll('I\u0307', 'I').normalize()
}

function unescapeJson(text: string): string {
  return text.replace(
    /(?:\\u[\da-fA-F]{4}|\\["\\/bfnrt])+/g,
    run => JSON.parse(`"${run}"`) as string,
  )
}
