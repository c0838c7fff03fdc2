import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { removeDuplicates } from './remove-duplicates.ts'
import { type Files, writeRelease } from './write-release.ts'

const tests = `import { connect } from "../client/index.ts"
  import { open, read } from "./helper.ts"
  it("A", () => open())
  describe("suite", () => {
    beforeEach(() => connect(1))
    it("B", () => read())
    it("C", () => connect(/x/))
  })`
const helper = `import { port } from "../wire/port.ts"
  export const open = () => port
  export const read = () => new URL("./data.txt", import.meta.url)
  export const unused = 1`
const newer: Files = {
  'client/index.ts': 'export const connect = 1',
  'wire/port.ts': 'export const port = 1',
  'test/support/setup.ts': 'configure(1)',
  'test/data.txt': '1',
  'test/helper.ts': helper,
  'test/a.test.ts': tests,
}

/** The titles of the tests in `file` that remain in a release with these changes. */
function listDistinct(changes: Files, file = 'test/a.test.ts'): string {
  const { fingerprints } = removeDuplicates(writeRelease(newer), ['test/a.test.ts'], new Set())
  const copy = writeRelease({ ...newer, ...changes })
  const { files } = removeDuplicates(copy, [file], new Set(fingerprints))
  const titles = readFileSync(join(copy, file), 'utf8').match(/(?<=it\(")\w/g) ?? []
  expect(files).toEqual(titles.length > 0 ? [file] : [])
  return titles.join('')
}

it('removes the tests that differ only in import paths, comments and types', () => {
  const moved: Files = {
    'test/unit/b.test.ts': `// Moved.\n${tests}`
      .replace('../client', '../../client')
      .replace('./helper', '../support/other'),
    'test/support/other.ts': helper
      .replace('../wire', '../../wire')
      .replace('./data', '../data')
      .replace('open = ()', 'open = (): number'),
  }
  expect(listDistinct(moved, 'test/unit/b.test.ts')).toBe('')
})

it.each([
  ['the entry point', 'client/index.ts', '1', '2', ''],
  ['an unused helper', 'test/helper.ts', 'unused = 1', 'unused = 2', ''],
  ['a test', 'test/a.test.ts', '/x/', '/y/', 'C'],
  ['a hook', 'test/a.test.ts', 'connect(1)', 'connect(2)', 'BC'],
  ['the options of a suite', 'test/a.test.ts', '"suite",', '"suite", { timeout: 1 },', 'BC'],
  ['a module that a helper imports', 'wire/port.ts', '1', '2', 'A'],
  ['a data file', 'test/data.txt', '1', '2', 'B'],
  ['a side effect of a helper', 'test/helper.ts', 'export const unused = 1', 'patch()', 'ABC'],
  ['the setup file', 'test/support/setup.ts', '1', '2', 'ABC'],
])('keeps only the affected tests after a change of %s', (_, file, from, to, titles) => {
  expect(listDistinct({ [file]: newer[file]?.replace(from, to) ?? '' })).toBe(titles)
})
