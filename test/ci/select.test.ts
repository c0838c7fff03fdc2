// Which tests a change, an area or a commit selects, in a real repository.

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../support/test-directory.ts'
import { parseTestFile } from './discover.ts'
import { History } from './history.ts'
import { type Results, resultsFile } from './results.ts'
import { selectArea, selectChanged, selectStale, toStages } from './select.ts'
import type { Target } from './target.ts'

const targets = Object.entries({
  'a/outer': '',
  'a/b/slow': '',
  'a/b/fast': '',
  'a/b/c/inner': '',
  'a/bb/sibling': '',
  'a/b/gate': '// CI: gate',
  'chaos/cross': '// Areas: a/b/c',
}).map(([name, header]) => parseTestFile(`test/${name}.long.test.ts`, header))

const names = (list: readonly Target[]): string =>
  list.map(({ name }) => /(\w+)\.long/.exec(name)?.[1]).join(' ')

let directory: string
let results: Results
let base: string
let edits = 0

beforeEach(() => {
  directory = temporaryDirectory()
  results = new Map()
  git('init', '--quiet')
  base = commit('a/b/README.md', 'a/bb/README.md')
  pass('a/b/slow', undefined, 100)
  pass('a/b/fast', undefined, 1)
})

function git(...args: readonly string[]): void {
  const config = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false']
  execFileSync('git', [...config.flatMap(each => ['-c', each]), ...args], {
    cwd: directory,
    stdio: 'pipe',
  })
}

function edit(file: string): void {
  mkdirSync(dirname(join(directory, file)), { recursive: true })
  writeFileSync(join(directory, file), String(edits++))
}

function commit(...files: readonly string[]): string {
  files.forEach(edit)
  git('add', '--all')
  git('commit', '--quiet', '--message=change')
  return new History(directory).head
}

function pass(name: string, passedAt: string | undefined, seconds = 30): void {
  results.set(`test/${name}.long.test.ts`, { seconds, passedAt })
}

function changed(): string {
  const history = new History(directory)
  const ownCode = ({ file }: Target) =>
    new Set([file, ...(file.includes('sibling') ? ['test/support/x.ts'] : [])])
  return names(selectChanged(targets, history.changesSince(base), ownCode, { results, history }))
}

it.each([
  ['a/b', 'outer slow fast inner gate cross'],
  ['a/bb', 'outer sibling'],
  ['test/a/b/c', 'inner'],
  ['chaos', 'cross'],
])('the area %s has the tests %s', (area, expected) => {
  expect(names(selectArea(targets, area))).toBe(expected)
})

it("an area's short and edited tests run first, and its cross-cutting tests last", () => {
  const all = [...selectArea(targets, 'a/b/c'), parseTestFile('test/a/b/c/short.test.ts', '')]
  const stages = toStages(all, ['a/b/c'], ['test/a/b/slow.long.test.ts'])
  expect(stages[0]?.map(({ name }) => basename(name))).toEqual([
    'slow.long.test.ts',
    'short.test.ts',
  ])
  expect(stages.slice(1).map(names)).toEqual(['outer fast inner gate', 'cross'])
})

it.each([
  ['a/b/x.ts', 'fast slow inner cross outer'],
  ['a/b/c/x.ts', 'inner cross fast slow outer'],
  ['a/b/d/x.ts', 'fast slow outer inner cross'],
  ['test/support/x.ts', 'sibling'],
  ['test/chaos/client.py', 'cross'],
  ['a/b/README.md', ''],
  ['package.json', ''],
  [resultsFile, ''],
])('a change of %s selects "%s", the closest and fastest first', (file, expected) => {
  edit(file)
  expect(changed()).toBe(expected)
  commit()
  expect(changed()).toBe(expected)
})

it('a changed test comes first, and then the tests of the newest change', () => {
  commit('test/a/b/slow.long.test.ts')
  commit('a/b/c/x.ts')
  commit('a/bb/x.ts')
  expect(changed()).toBe('slow sibling outer inner cross fast')
})

it('a test that has passed after a change is not selected, until the next one', () => {
  pass('a/outer', commit('a/bb/x.ts'))
  expect(changed()).toBe('sibling')
  edit('a/bb/x.ts')
  expect(changed()).toBe('sibling outer')
})

it('the stalest tests come first, and those of an unknown commit before them', () => {
  const [second, third] = [commit('x'), commit('x')]
  for (const { name } of targets) results.set(name, { seconds: 1, passedAt: third })
  pass('a/outer', second)
  pass('a/b/fast', base)
  pass('chaos/cross', '0123456789')
  const past = { results, history: new History(directory) }
  expect(names(selectStale(targets, third, past))).toBe('cross fast outer')
  expect(names(selectStale(targets, second, past))).toBe('cross fast')
})

it('only the results may differ in a clean checkout, and a commit during the run ends that', () => {
  const history = new History(directory)
  edit(resultsFile)
  expect(history.isClean()).toBe(true)
  edit('x')
  expect(history.isClean()).toBe(false)
  commit()
  expect(history.isClean()).toBe(false)
})

it('rejects a revision that HEAD does not have', () => {
  expect(new History(directory).resolve('HEAD')).toBe(base)
  expect(() => new History(directory).resolve('v99')).toThrow('"v99" is not HEAD or an ancestor')
})
