// JSON can escape half of a surrogate pair, as after cutting a string inside an emoji. DuckDB's text is UTF-8, which
// cannot hold that. A scan reads it as U+FFFD, and the statement fails if the replacement can reach its result.

import type { LogloomError } from '../../../../wire/errors.ts'
import { sqlError } from '../session/errors.ts'

const escapes = /\\(?:ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|(ud[89a-f][\da-f]{2})|.)/gi
const backslash = 0x5c
const originalsMax = 10_000

/** A quick test of the JSON at `[from, to)`. */
export function hasSurrogateEscape(bytes: Buffer, from: number, to: number): boolean {
  for (let at = from; at < to; at++) {
    if (
      bytes[at] === backslash &&
      bytes[++at] === 0x75 &&
      ((bytes[at + 1] as number) | 0x20) === 0x64
    ) {
      return true
    }
  }
  return false
}

/** The replacements of one statement. */
class SurrogateReplacer {
  private error: LogloomError | undefined
  private readonly originals = new Map<string, string>()

  reset(): void {
    this.error = undefined
    this.originals.clear()
  }

  /**
   * @param where names the value and its record
   * @throws SQL_ERROR if the value must not change, or if two different strings would become equal
   */
  replace(json: string, isExact: boolean, where: () => string): string {
    if (replaceEscapes(json) === json) return json
    if (isExact) throw surrogateError(where())
    this.error ??= surrogateError(where())
    return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"/g, string => {
      const replaced = replaceEscapes(string)
      if (replaced === string) return string
      if ((this.originals.get(replaced) ?? string) !== string) throw surrogateError(where())
      if (this.originals.size < originalsMax) this.originals.set(replaced, string)
      return replaced
    })
  }

  /** @throws SQL_ERROR if a cell may contain a replacement */
  checkRow(row: readonly (string | null)[]): void {
    if (this.error !== undefined && row.some(cell => cell?.includes('\ufffd'))) throw this.error
  }
}

export const surrogates = new SurrogateReplacer()

const replaceEscapes = (json: string): string =>
  json.replace(escapes, (all, lone?: string) => (lone ? '\ufffd' : all))

const surrogateError = (where: string): LogloomError =>
  sqlError(
    'dataException',
    `${where} has a lone surrogate, which SQL text cannot hold`,
    "select or copy _value, or in a query remove it with replace(x, chr(65533), '')",
  )
