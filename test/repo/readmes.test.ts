// Each area and application has a README with its first file, its test command and its design page.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { linksOf } from './links.ts'
import { rootDirectory } from './sources.ts'

const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')

/** The folders in `parent`, relative to the root. */
const foldersIn = (parent: string): readonly string[] =>
  readdirSync(join(rootDirectory, parent), { withFileTypes: true })
    .filter(entry => entry.isDirectory())
    .map(({ name }) => join(parent, name))

/** These folders are generated, or have an index of another kind. */
const notAreas = /^(?:\.|(?:node_modules|dist|coverage|docs|examples|test)$)/

/** A broker that is started in the clone leaves a data directory, which has no code. */
const hasCode = (folder: string): boolean =>
  readdirSync(join(rootDirectory, folder)).some(name => /\.(?:ts|mjs)$|^tsconfig\.json$/.test(name))

const areas = [
  ...foldersIn('.').filter(folder => !notAreas.test(folder) && hasCode(folder)),
  ...foldersIn('broker'),
  ...foldersIn('broker/applications'),
]

const isFile = (path: string): boolean =>
  statSync(join(rootDirectory, path), { throwIfNoEntry: false })?.isFile() === true

it('finds the areas at each level', () => {
  const examples = ['wire', 'scripts', 'grafana', 'broker/core', 'broker/applications/sql']
  expect(areas).toEqual(expect.arrayContaining(examples))
})

it.each(areas)('%s has a README with a first file, a test command and a design page', area => {
  const page = `${area}/README.md`
  const links = linksOf(rootDirectory, page)
  const ownFiles = links.filter(link => link.startsWith(`${area}/`) && !/\.(?:md|png)$/.test(link))
  expect(ownFiles.filter(isFile)).not.toEqual([])
  expect(read(page)).toContain(`\`.ci/run ${area}\``)
  expect(links.filter(link => link.startsWith('docs/'))).not.toEqual([])
})

it.each(['broker', 'broker/core', 'broker/applications'])(
  'the README of %s links into each of its folders',
  parent => {
    const links = linksOf(rootDirectory, `${parent}/README.md`)
    const isLinked = (folder: string): boolean => links.some(link => link.startsWith(`${folder}/`))
    expect(foldersIn(parent).filter(folder => !isLinked(folder))).toEqual([])
  },
)

it("keeps the areas' READMEs out of the npm package", () => {
  // Without the slash, npm matches the name in each folder that it enters, such as broker/cli/.
  const { files } = JSON.parse(read('package.json')) as { files: readonly string[] }
  expect(files.filter(file => /^\/?readme/i.test(file))).toEqual(['/README.md'])
})
