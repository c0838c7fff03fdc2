// Type-checks the samples of a release's manual, and its examples, against the declarations of another build.

import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { readPages } from '../../../support/docs/pages.ts'
import { samplesOf, saveSamples } from '../../../support/docs/samples.ts'
import { type Folders, type Result, toResults } from './results.ts'
import { createProject, type Diagnostic, typeCheck } from './type-check.ts'

interface Compilation {
  readonly files: readonly string[]
  readonly diagnostics: readonly Diagnostic[]
}

export function checkSamples(folders: Folders): readonly Result[] {
  const { release } = folders
  const project = createProject(folders, 'samples')
  // Some examples are untyped JavaScript, and have errors with the declarations of their own release too.
  const baseline = compileExamples(release, createProject(folders, 'baseline', release)).diagnostics
  const isNew = ({ file, id }: Diagnostic): boolean =>
    !baseline.some(each => each.file === file && each.id === id)
  return [compileSamples(release, project), compileExamples(release, project)].flatMap(
    ({ files, diagnostics }) =>
      files.flatMap(file => {
        const errors = diagnostics.filter(each => each.file === file && isNew(each))
        return toResults(
          `samples: ${file}`,
          errors.map(({ id, message }) => `${id}: ${message}`),
        )
      }),
  )
}

function compileSamples(release: string, project: string): Compilation {
  const samples = readPages(release)
    .flatMap(samplesOf)
    .filter(({ language }) => language !== 'html')
  const files = saveSamples(project, samples)
  return { files, diagnostics: typeCheck(project, files) }
}

function compileExamples(release: string, project: string): Compilation {
  cpSync(join(release, 'examples'), join(project, 'examples'), { recursive: true })
  const files = readdirSync(join(project, 'examples'), { recursive: true, encoding: 'utf8' })
    .filter(file => /\.m?[jt]sx?$/.test(file))
    .map(file => `examples/${file}`)
  return { files, diagnostics: typeCheck(project, files) }
}
