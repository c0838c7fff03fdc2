// The site is a package of its own, which adds nothing to the root's installation.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory } from '../repo/sources.ts'

const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')

it('locks VitePress without naming a registry', () => {
  const lockfile = read('site/package-lock.json')
  expect(lockfile).toContain('"node_modules/vitepress"')
  expect(lockfile).not.toContain('"resolved"')
})

it("stays out of the root's lockfile and tarball", () => {
  expect(read('package-lock.json')).not.toContain('vitepress')
  const { files } = JSON.parse(read('package.json')) as { files: readonly string[] }
  expect(files.filter(file => file.includes('site'))).toEqual([])
})
