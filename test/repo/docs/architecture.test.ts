// docs/internals/architecture.md matches the source: cited sections exist, and so do the paths that the page names.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory, sourceFiles } from '../sources.ts'

const page = readFileSync(join(rootDirectory, 'docs/internals/architecture.md'), 'utf8')

/** The first group of each match. */
const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, group = '']) => group)

it('has every section that comments cite', () => {
  const headings = captures(page, /^##+ (\d+(?:\.\d+)?)/gm)
  // Invariants are cited as 9.1, 9.2 and so on.
  const invariants = captures(page.split('## 9.')[1] ?? '', /^(\d+)\. /gm).map(n => `9.${n}`)
  const sections = new Set([...headings, ...invariants])
  const citations = ['broker', 'loglets', 'client', 'wire', 'test']
    .flatMap(sourceFiles)
    .flatMap(file => {
      const text = readFileSync(join(rootDirectory, file), 'utf8')
      return captures(text, /architecture\.md (?:section )?(\d+(?:\.\d+)?)/g).map(section => ({
        file,
        section,
      }))
    })
  expect(citations).not.toEqual([])
  expect(citations.filter(({ section }) => !sections.has(section))).toEqual([])
})

it('names only paths that exist', () => {
  const details = join(rootDirectory, 'docs/internals/design')
  const pages = readdirSync(details).map(name => readFileSync(join(details, name), 'utf8'))
  const paths = captures(
    [page, ...pages].join('\n'),
    /`((?:broker|loglets|client|wire|test)\/[\w./-]*)`/g,
  )
  expect(paths).not.toEqual([])
  expect(paths.filter(path => !existsSync(join(rootDirectory, path)))).toEqual([])
})

it('can be read in a quarter of an hour, at 200 words a minute', () => {
  expect(page.match(/\S*\w\S*/g)?.length).toBeLessThan(15 * 200)
})

it('lists every folder of the broker', () => {
  const listing = page.split('Inside `broker/`')[1]?.split('```')[1] ?? ''
  const folders = readdirSync(join(rootDirectory, 'broker'), { withFileTypes: true })
    .filter(entry => entry.isDirectory() && !['cli', 'console'].includes(entry.name))
    .map(({ name }) => name)
  expect(captures(listing, /^(\w+)\//gm).sort()).toEqual(folders.sort())
})
