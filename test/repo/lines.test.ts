// Lines of the docs and the source have at most 120 characters. The formatter does not wrap comments or strings.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory, sourceFiles } from './sources.ts'

const lengthMax = 120

/** All Markdown files, relative to the root. */
const pages = readdirSync(rootDirectory, { withFileTypes: true }).flatMap(entry => {
  const { name } = entry
  if (!entry.isDirectory()) return name.endsWith('.md') ? [name] : []
  if (/^(?:\.|node_modules$|dist$|coverage$)/.test(name)) return []
  const below = readdirSync(join(rootDirectory, name), { recursive: true, encoding: 'utf8' })
  return below
    .filter(path => path.endsWith('.md') && !path.includes('node_modules'))
    .map(path => `${name}/${path}`)
})

/** A URL on a line of its own cannot be wrapped. */
const isUrl = (line: string): boolean => /^\s*(?:[-*>] )?\S*https?:\/\/\S+$/.test(line)

function longLines(file: string): readonly string[] {
  return readFileSync(join(rootDirectory, file), 'utf8')
    .split('\n')
    .flatMap((line, i) => (line.length > lengthMax && !isUrl(line) ? [`${file}:${i + 1}`] : []))
}

it.each([
  ['docs', pages, 'docs/reference/errors.md'],
  ['source', ['wire', 'loglets', 'client', 'broker'].flatMap(sourceFiles), 'broker/broker.ts'],
])(`lines of the %s have at most ${lengthMax} characters`, (_, files, example) => {
  expect(files).toContain(example)
  expect(files.flatMap(longLines)).toEqual([])
})
