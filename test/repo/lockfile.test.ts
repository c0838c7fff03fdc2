// The locked packages support the oldest supported Node (docs/internals/dependencies.md).

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory } from './sources.ts'

interface Package {
  readonly engines?: { readonly node?: string }
}

const readJson = (path: string): unknown =>
  JSON.parse(readFileSync(join(rootDirectory, path), 'utf8'))
const lockfile = readJson('package-lock.json') as { packages: Record<string, Package> }
const locked = Object.entries(lockfile.packages)

it('requires no newer Node than Logloom does', () => {
  const lowestMajor = (range = '*'): number => Number(/\d+/.exec(range)?.[0] ?? 0)
  const supported = lowestMajor(lockfile.packages['']?.engines?.node)
  const tooNew = locked.filter(([, { engines }]) =>
    (engines?.node ?? '*').split('||').every(range => lowestMajor(range) > supported),
  )
  expect(tooNew).toEqual([])
})

it('has the `engines` that the installed packages declare', () => {
  const installed = locked.filter(([path]) => existsSync(join(rootDirectory, path, 'package.json')))
  expect(installed.length).toBeGreaterThan(1)
  for (const [path, { engines }] of installed) {
    expect(engines, path).toEqual((readJson(join(path, 'package.json')) as Package).engines)
  }
})
