// The links of docs/internals/tour.md that name a function, a class or a method lead to the file that defines it.
//
// Definitions are found by their indentation, which the formatter enforces: none at the top level, and two spaces for a
// member.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { codeOf, rootDirectory } from '../sources.ts'

const tour = readFileSync(join(rootDirectory, 'docs/internals/tour.md'), 'utf8')

/** The links to TypeScript files in a page of docs/internals/, with their paths from the root. */
function sourceLinks(page: string): readonly { readonly text: string; readonly file: string }[] {
  const links = [...page.matchAll(/\[([^\]]*)\]\(([^)\s]+\.ts\b[^)\s]*)\)/g)]
  return links.map(([, text = '', target = '']) => ({ text, file: join('docs/internals', target) }))
}

/** Whether `code` defines the `function`, `Class` or `Class.method` that a link's text names in code font. */
function defines(code: string, text: string): boolean {
  const [, name, method] = /^`(\w+)(?:\.(#?\w+))?`$/.exec(text) ?? []
  if (name === undefined) return false
  const type = `^(?:export )?(?:abstract )?(?:class|interface) ${name}\\b[^]*?^}`
  const body = new RegExp(type, 'm').exec(code)?.[0]
  if (method !== undefined) {
    const member = `^  (?:(?:private|static|async) )*\\*?${method}[(<]`
    return new RegExp(member, 'm').test(body ?? '')
  }
  const callable = `^(?:export )?(?:(?:async )?function\\*?|const) ${name}\\b`
  return body !== undefined || new RegExp(callable, 'm').test(code)
}

function wrongLinks(page: string): readonly string[] {
  return sourceLinks(page)
    .filter(
      ({ text, file }) => !existsSync(join(rootDirectory, file)) || !defines(codeOf(file), text),
    )
    .map(({ text, file }) => `${file} does not define ${text}`)
}

it('links each name to the file that defines it', () => {
  expect(sourceLinks(tour)).toContainEqual({
    text: '`Producer.send`',
    file: 'client/producer/producer.ts',
  })
  expect(wrongLinks(tour)).toEqual([])
})

it.each([
  ['a misspelled method', '[`Producer.sen`](../../client/producer/producer.ts)'],
  ['a misspelled class', '[`Produce.send`](../../client/producer/producer.ts)'],
  ['a private method without its #', '[`Producer.register`](../../client/producer/producer.ts)'],
  ['a method that is only called', '[`Producer.pump`](../../client/producer/producer.ts)'],
  ['a method of another class in the file', '[`Link.route`](../../client/connection/link.ts)'],
  ['a function that is only imported', '[`proposeBatches`](../../broker/service/write/produce.ts)'],
  ['a missing file', '[`Producer.send`](../../client/producer.ts)'],
  ['a line number', '[`Producer.send`](../../client/producer/producer.ts#L10)'],
  ['a text that is no name', '[the producer](../../client/producer/producer.ts)'],
])('rejects a link with %s', (_, link) => {
  expect(wrongLinks(link)).toHaveLength(1)
})
