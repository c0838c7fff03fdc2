// Leaves lines of a text file out. They become empty, so that the others keep their numbers.

import type { TextFile } from './text-file.ts'

/** Both inclusive. */
export type LineRange = readonly [first: number, last: number]

/** Enough to recognize a fence or a comment. */
const startLength = 200

/** Also skips the fences of a file that was copied from Markdown, and lines whose start matches `comment`. */
export function withoutLines(
  file: TextFile,
  ranges: readonly LineRange[],
  comment?: RegExp,
): TextFile {
  const lastLine = Math.max(1, ...ranges.map(([, last]) => last))
  const isInRanges = (line: number): boolean =>
    ranges.some(([first, last]) => line >= first && line <= last)
  async function* chunks(): AsyncGenerator<string> {
    let [line, rest, isFenced] = [1, '', false]
    /** Undefined at the start of a line. */
    let isSkipped: boolean | undefined
    const filter = (text: string): string =>
      text.replace(/([^\r\n]*)(\r\n?|\n|$)/g, (whole, content: string, end: string) => {
        if (whole === '') return ''
        const isFence = /^```\w*\s*$/.test(content) && (isFenced ||= line === 1)
        isSkipped ??= isFence || comment?.test(content) === true || isInRanges(line)
        const kept = isSkipped ? end : whole
        if (end !== '') [line, isSkipped] = [line + 1, undefined]
        return kept
      })
    for await (const chunk of file.chunks()) {
      const text = rest + chunk
      const lineAt = text.lastIndexOf('\n') + 1
      rest =
        text.length - lineAt < startLength ? text.slice(lineAt) : text.endsWith('\r') ? '\r' : ''
      const ready = text.slice(0, text.length - rest.length)
      const mayChange = line <= lastLine || isFenced || isSkipped === true || comment !== undefined
      yield mayChange ? filter(ready) : ready
    }
    yield filter(rest)
  }
  return { ...file, chunks, isSkipped: line => isInRanges(line) || file.isSkipped?.(line) === true }
}

/** The argument of `--skip-lines` for a record with this text. */
export function linesOf(line: number, text: string): string {
  const count = text.match(/\r\n?|\n/g)?.length ?? 0
  return count === 0 ? String(line) : `${line}-${line + count}`
}
