// A small release for the tests of the guard's analysis.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { temporaryDirectory } from '../../../support/test-directory.ts'

/** The text of each file, by its path. */
export type Files = Readonly<Record<string, string>>

/** @returns a temporary directory with these files, and a package.json that exports `client/index.ts` */
export function writeRelease(files: Files): string {
  const folder = temporaryDirectory()
  const manifest = '{ "exports": { "./client": { "default": "./dist/client/index.js" } } }'
  for (const [file, text] of Object.entries({ 'package.json': manifest, ...files })) {
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    writeFileSync(join(folder, file), text)
  }
  return folder
}
