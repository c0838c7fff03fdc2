// The code samples of the manual run (samples.ts), and all but the HTML ones type-check.
//
// CI: gate

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { rootDirectory } from '../repo/sources.ts'
import { readPages } from '../support/docs/pages.ts'
import { sampleCompilerOptions, samplesOf, saveSamples } from '../support/docs/samples.ts'
import { testSamples } from './samples.ts'

const pages = readPages()
const project = testSamples(pages)

it('all samples type-check', async () => {
  const typed = pages.flatMap(samplesOf).filter(({ language }) => language !== 'html')
  const files = saveSamples(project, typed)
  const compilerOptions = {
    ...sampleCompilerOptions,
    types: [join(rootDirectory, 'node_modules/@types/node')],
  }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }))
  const compiler = join(rootDirectory, 'node_modules/typescript/bin/tsc')
  const { stdout } = await promisify(execFile)(process.execPath, [compiler, '-p', project]).catch(
    (error: { readonly stdout: string }) => error,
  )
  // The declarations of this dependency of the registry's client are invalid.
  expect(stdout.replaceAll(/^\S*node_modules\/mappersmith\/.*\n/gm, '')).toBe('')
})
