// The soak programs exist, and the names in docs/internals/reliability.md select them.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory } from '../../repo/sources.ts'
import { programs, programsNamed } from './programs.ts'

it('has a source file for each soak program', () => {
  const sources = programs.map(({ command: [module] }) => module.replace(/\.js$/, '.ts'))
  expect(sources.filter(file => !existsSync(join(rootDirectory, 'test', file)))).toEqual([])
})

it('knows the names that docs/internals/reliability.md lists', () => {
  const page = readFileSync(join(rootDirectory, 'docs/internals/reliability.md'), 'utf8')
  const cells = [...page.matchAll(/\| (`[^|]+`) \|$/gm)].map(([, cell = '']) => cell)
  const names = cells.flatMap(cell => cell.replaceAll('`', '').split(', '))
  expect(names).toContain('chaos')
  expect(names.filter(name => programsNamed(name).length === 0)).toEqual([])
})
