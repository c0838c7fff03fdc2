// Lines of the docs and the source have at most 120 characters. The formatter does not wrap comments or strings.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { markdownFiles, rootDirectory, sourceFiles } from './sources.ts'

const lengthMax = 120

/** A URL on a line of its own cannot be wrapped. */
const isUrl = (line: string): boolean => /^\s*(?:[-*>] )?\S*https?:\/\/\S+$/.test(line)

function longLines(file: string): readonly string[] {
  return readFileSync(join(rootDirectory, file), 'utf8')
    .split('\n')
    .flatMap((line, i) => (line.length > lengthMax && !isUrl(line) ? [`${file}:${i + 1}`] : []))
}

it.each([
  ['docs', markdownFiles(), 'docs/reference/errors.md'],
  ['source', ['wire', 'loglets', 'client', 'broker'].flatMap(sourceFiles), 'broker/broker.ts'],
])(`lines of the %s have at most ${lengthMax} characters`, (_, files, example) => {
  expect(files).toContain(example)
  expect(files.flatMap(longLines)).toEqual([])
})
