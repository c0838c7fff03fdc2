// A version names one feature level and one set of stored formats, so that operators can tell builds apart.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { featureLevel } from '../../broker/core/host/release-level.ts'
import { codeOf, rootDirectory, sourceFiles } from './sources.ts'

interface Formats {
  readonly featureLevel: number
  /** The newest folder `test/fixtures/format-N`. */
  readonly dataFormat: number
  /** How many constants for the format of a file, an entry or a row have each number. */
  readonly constants: Readonly<Record<number, number>>
}

/** Never change a version's row. `Unreleased` has the changes since the last one, and gets the next one's name. */
const versions: Readonly<Record<string, Formats>> = {
  '0.10.0': { featureLevel: 23, dataFormat: 12, constants: { 1: 19, 2: 4, 3: 2 } },
  '0.11.0': { featureLevel: 24, dataFormat: 13, constants: { 1: 20, 2: 4, 3: 2, 4: 1 } },
  '0.11.1': { featureLevel: 24, dataFormat: 13, constants: { 1: 20, 2: 4, 3: 2, 4: 1 } },
  '0.12.0': { featureLevel: 25, dataFormat: 14, constants: { 1: 20, 2: 4, 3: 2, 4: 1 } },
  '0.13.0': { featureLevel: 26, dataFormat: 15, constants: { 1: 20, 2: 4, 3: 2, 4: 1 } },
  '0.14.0': { featureLevel: 27, dataFormat: 16, constants: { 1: 20, 2: 4, 3: 2, 4: 1 } },
  '0.15.0': { featureLevel: 28, dataFormat: 17, constants: { 1: 20, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.16.0': { featureLevel: 29, dataFormat: 18, constants: { 1: 20, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.17.0': { featureLevel: 30, dataFormat: 19, constants: { 1: 20, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.18.0': { featureLevel: 30, dataFormat: 19, constants: { 1: 20, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.19.0': { featureLevel: 30, dataFormat: 19, constants: { 1: 20, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.20.0': { featureLevel: 30, dataFormat: 19, constants: { 1: 20, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.21.0': { featureLevel: 31, dataFormat: 20, constants: { 1: 21, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.22.0': { featureLevel: 31, dataFormat: 20, constants: { 1: 21, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.23.0': { featureLevel: 31, dataFormat: 20, constants: { 1: 21, 2: 4, 3: 2, 4: 1, 5: 1 } },
  '0.24.0': { featureLevel: 34, dataFormat: 21, constants: { 1: 21, 2: 4, 3: 3, 4: 1, 5: 1 } },
  Unreleased: { featureLevel: 37, dataFormat: 22, constants: { 1: 21, 2: 4, 3: 3, 4: 1, 5: 1 } },
}

const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')
const headings = read('CHANGELOG.md').match(/^##+ .*/gm)
const releaseHeadings = (headings ?? []).filter(heading => /^## (?!\[Unreleased\]$)/.test(heading))
const releases = releaseHeadings.map(heading => {
  const [, name, date] = /^## \[(\d+\.\d+\.\d+)\] - (\d{4}-\d\d-\d\d)$/.exec(heading) ?? []
  return { heading, name, date }
})
const { version } = JSON.parse(read('package.json')) as { readonly version: string }

it('a new feature level or format is not part of a released version', () => {
  const fixtures = readdirSync(join(rootDirectory, 'test/fixtures'))
  const dataFormat = Math.max(
    ...fixtures.map(name => Number(/^format-(\d+)$/.exec(name)?.[1] ?? 0)),
  )
  const remedy = 'update the row Unreleased, or add it'
  expect({ featureLevel, dataFormat, constants: countFormatConstants() }, remedy).toEqual(
    versions['Unreleased'] ?? versions[version],
  )
})

it('the upgrade notes name the first version of each feature level', () => {
  const rows = [...read('UPGRADING.md').matchAll(/^\| (\d+) \| ([^|]*) \|/gm)]
  const sections = headings?.map(heading => heading.split(' - ')[0])
  for (const [, , release] of rows) expect(sections).toContain(`## [${release}]`)
  const first = Object.keys(versions).find(each => versions[each]?.featureLevel === featureLevel)
  expect(rows.at(-1)?.slice(1)).toEqual([String(featureLevel), first])
})

it('the release notes start with this version or the unreleased changes, and with what to do before an upgrade', () => {
  expect(releases[0]?.name).toBe(version)
  expect(headings?.[1]).toBe('### Before you upgrade')
})

it('each release in the changelog has a date, and the newest release is first', () => {
  const isDate = (date = ''): boolean => new Date(date).toJSON()?.slice(0, 10) === date
  expect(releases.filter(({ date }) => !isDate(date)).map(({ heading }) => heading)).toEqual([])
  const dates = releases.map(({ date = '' }) => date)
  expect(dates).toEqual(dates.toSorted().toReversed())
  const names = releases.map(({ name = '' }) => name)
  const byVersion = new Intl.Collator('en', { numeric: true }).compare
  expect(names).toEqual([...new Set(names)].toSorted(byVersion).toReversed())
})

function countFormatConstants(): Formats['constants'] {
  const otherProtocols = /^broker\/(kafka|applications\/sql\/postgres)\//
  const files = ['loglets', 'broker']
    .flatMap(sourceFiles)
    .filter(file => !otherProtocols.test(file))
  const counts: Record<number, number> = {}
  for (const file of files) {
    for (const [, digits] of codeOf(file).matchAll(/const \w*(?:format|version) = (\d+)$/gim)) {
      counts[Number(digits)] = (counts[Number(digits)] ?? 0) + 1
    }
  }
  return counts
}
