// The code samples of the last release's manual run with this build, after the upgrade steps that the changelog names.
//
// Areas: client, wire, broker
// CI: gate

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { testSamples } from '../../../docs/samples.ts'
import { rootDirectory } from '../../../repo/sources.ts'
import { upgradeSteps } from './accepted-differences.ts'
import { changedPages, releasePages } from './release-pages.ts'

testSamples(changedPages())

it('each upgrade step changes a sample, and has its line in the changelog', () => {
  const [, newest = ''] = readFileSync(join(rootDirectory, 'CHANGELOG.md'), 'utf8').split(/^## /m)
  const pages = releasePages()
  const unfounded = upgradeSteps.filter(({ page, from, changelog }) => {
    const blocks = pages.find(({ name }) => name === page)?.blocks ?? []
    const isNamed = newest.replaceAll(/\s+/g, ' ').includes(changelog)
    return !isNamed || !blocks.some(({ text }) => text.includes(from))
  })
  expect(unfounded).toEqual([])
})
