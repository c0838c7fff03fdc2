// Finds plain text in records. It ignores case and Unicode normalization, and sees through JSON escapes, so "müller"
// matches `MÜLLER` and `M\u00fcller`.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { type BatchRecord, utf8 } from '../../../wire/batches/batch-body.ts'
import type { DecodedFields } from '../../../wire/schemas.ts'

/** The most that is searched without yielding to the event loop. */
export const chunkLength = 64 << 10
/** Bounds the stored length of a character of the search text, decomposed and escaped. */
const bytesPerCharacterMax = 18

type Fields = Pick<BatchRecord, 'key' | 'value' | 'headers'>
type Field = Uint8Array | string | null

export class TextMatcher {
  private readonly text: string

  constructor(text: string) {
    this.text = fold(text)
  }

  /** For records of up to {@link chunkLength} bytes. A field that was decoded is searched as its JSON text. */
  matches({ headers, key, value }: Fields, decoded?: DecodedFields): boolean {
    if (this.isIn(decoded?.value?.json ?? value) || this.isIn(decoded?.key?.json ?? key))
      return true
    return headers.some(([name, bytes]) => this.isIn(name) || this.isIn(bytes))
  }

  /** Like {@link matches}, for records of any size. */
  async matchesSliced({ headers, key, value }: Fields, decoded?: DecodedFields): Promise<boolean> {
    const overlap = this.text.length * bytesPerCharacterMax
    const fields: Field[] = [decoded?.value?.json ?? value, decoded?.key?.json ?? key]
    for (const header of headers) fields.push(...header)
    for (const field of fields.filter(each => each !== null))
      for (let at = 0; at < field.length; at += chunkLength) {
        const wait = yieldIfNeeded()
        if (wait !== undefined) await wait
        const isWhole = field.length <= chunkLength
        if (this.isIn(isWhole ? field : field.slice(at, at + chunkLength + overlap))) return true
      }
    return false
  }

  private isIn(field: Field): boolean {
    if (field === null) return false
    const text = typeof field === 'string' ? field : utf8.decode(field)
    if (fold(text).includes(this.text)) return true
    return text.includes('\\') && fold(unescapeJson(text)).includes(this.text)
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
