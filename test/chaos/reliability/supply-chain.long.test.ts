// The short form of supply-chain.ts: checks the lockfile, and runs the package from an empty folder.
//
// Areas: scripts, package.json, package-lock.json

import { describe, expect, it } from 'vitest'
import {
  directOfUnknownAge,
  lockfileFaults,
  nameOf,
  run,
  scriptsNotNeeded,
  shippedPackages,
  shippedVersions,
} from './supply-chain.ts'
import { ageDaysMin, agesOf, storedDates } from './version-ages.ts'

describe('the lockfile', () => {
  it('pins every package by its hash, names no host, and needs no install script', () => {
    expect(lockfileFaults()).toEqual([])
  })

  it('has only install scripts that are known to be optional', () => {
    const scripts = shippedPackages().filter(([, { hasInstallScript }]) => hasInstallScript)
    expect(scripts.map(([path]) => nameOf(path)).sort()).toEqual([...scriptsNotNeeded].sort())
  })
})

describe('version ages', () => {
  const now = Date.parse('2026-11-30T00:00:00Z')
  const one = [{ name: '@scope/a', version: '1.2.3' }]

  it.each([
    [{ '@scope/a@1.2.3': '2026-11-23T00:00:00.000Z' }, [], []],
    [{ '@scope/a@1.2.3': '2026-11-23T00:00:00.001Z' }, ['@scope/a@1.2.3'], []],
    [{ '@scope/a@1.2.3': '2027-01-01' }, ['@scope/a@1.2.3'], []],
    [{ '@scope/a@1.2.3': 'long ago' }, ['@scope/a@1.2.3'], []],
    [{ '@scope/a@1.2.4': '2020-01-01' }, [], ['@scope/a@1.2.3']],
  ])('%j', (dates, young, unknown) => {
    expect(agesOf(one, dates, now)).toEqual({ young, unknown })
  })

  const { young, unknown } = agesOf(shippedVersions(), storedDates(), Date.now())

  it(`are at least ${ageDaysMin} days, as far as they are known`, () => {
    expect(young).toEqual([])
  })

  it('are known for direct dependencies (`npm run test:soak -- supply-chain` fetches them)', () => {
    expect(directOfUnknownAge(unknown)).toEqual([])
  })

  // CI does not query the registry.
  it.skipIf(unknown.length > 0)(
    `are known for all versions (skipped: ${unknown.length} transitive dependencies have no date yet)`,
    () => {
      expect(unknown).toEqual([])
    },
  )
})

describe('the package', () => {
  it('runs from an empty directory and contains no unneeded files', async () => {
    const { passed, notes, counts } = await run({ form: 'short', seed: 1 })
    expect(passed, notes).toBe(true)
    expect(counts['recordsRead']).toBe(2)
  })
})
