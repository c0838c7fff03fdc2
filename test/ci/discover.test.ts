// The runner finds each test, and each test says which areas it covers.

import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { codeOf, importsOf, rootDirectory, sourceFiles } from '../repo/sources.ts'
import { findTargets, parseTestFile } from './discover.ts'
import { indexOwnCode } from './own-code.ts'

const targets = await findTargets()
const sources = sourceFiles('test')
const exists = (path: string): boolean => existsSync(join(rootDirectory, path))

describe('a header', () => {
  it('adds areas and flags to a long test', () => {
    const text =
      "// About it.\n//\n// Areas: a/b, c\n// CI: gate, timing\n\nimport 'x'\n// Areas: d\n"
    expect(parseTestFile('test/e/f.long.test.ts', text)).toMatchObject({
      areas: ['e', 'a/b', 'c'],
      when: 'gate',
      load: 'timing',
    })
  })

  it.each([
    ['test/a.long.test.ts', 'timings'],
    ['test/a.test.ts', 'timing'],
  ])('of %s cannot have the flag %s', (file, flag) => {
    expect(() => parseTestFile(file, `// CI: ${flag}\n`)).toThrow(`${file} has "CI: ${flag}"`)
  })
})

it('gives each target its own name', () => {
  expect(new Set(targets.map(({ name }) => name)).size).toBe(targets.length)
})

it('finds each area that a test names', () => {
  const named = targets.flatMap(({ name, areas: [, ...areas] }) =>
    areas.map(area => ({ name, area })),
  )
  expect(named).not.toEqual([])
  expect(named.filter(({ area }) => !exists(area))).toEqual([])
})

it('has an area of the source for each test that runs after a change', () => {
  const isReachable = (area: string): boolean => exists(area.split('/')[0] ?? '')
  const lost = targets.filter(({ when, areas }) => when === 'changed' && !areas.some(isReachable))
  expect(lost.map(({ name }) => `${name} needs "// Areas: …" in its header`)).toEqual([])
})

it('runs each program, or a test calls it', () => {
  const ownCode = indexOwnCode()
  const loaded = new Set(targets.flatMap(target => [...ownCode(target)]))
  const imported = new Set(importsOf('test').map(({ target }) => target))
  const code = [...loaded].filter(file => sources.includes(file)).map(codeOf)
  const isChildProcess = (file: string): boolean =>
    !imported.has(file) && code.some(text => text.includes(`${basename(file, '.ts')}.js`))
  // These are started by hand: runners, and writers of fixtures and pictures.
  const tools = /\/(ci\/(main|plan)|fuzz\/run|soak|upgrade\/write-.*|screenshots)\.ts$/
  const programs = sources.filter(file =>
    /process\.argv|parseArgs\(|suiteMain\(/.test(codeOf(file)),
  )
  expect(programs).toContain('test/chaos/network/main.ts')
  expect(
    programs.filter(file => !loaded.has(file) && !isChildProcess(file) && !tools.test(file)),
  ).toEqual([])
})

it('finds the module of each program', () => {
  const modules = targets
    .flatMap(({ action }) => (action.kind === 'program' ? action.command : []))
    .flatMap(arg => /^dist\/(.*)\.js$/.exec(arg)?.[1] ?? [])
  expect(modules).not.toEqual([])
  expect(modules.filter(module => !sources.includes(`${module}.ts`))).toEqual([])
})

it('retries no test', () => {
  const files = [...new Set(targets.map(({ file }) => file)), 'vitest.config.ts']
  // A property of an object: server-sent events have a field of that name too.
  expect(files.filter(file => /[{,]\s*retry: \d/.test(codeOf(file)))).toEqual([])
})
