// Type-checks files as an application that has installed the checkout under test.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { sampleCompilerOptions } from '../../../support/docs/samples.ts'
import type { Folders } from './results.ts'

export interface Diagnostic {
  /** Relative to the project. */
  readonly file: string
  /** Line, column and error code. */
  readonly id: string
  readonly message: string
}

/** @returns the folder of an empty project, in which `logloom` is the given build */
export function createProject(
  { checkout, temporary }: Folders,
  name: string,
  logloom: string = checkout,
): string {
  const project = join(temporary, name)
  mkdirSync(join(project, 'node_modules'), { recursive: true })
  for (const dependency of readdirSync(join(checkout, 'node_modules'))) {
    symlinkSync(
      join(checkout, 'node_modules', dependency),
      join(project, 'node_modules', dependency),
    )
  }
  symlinkSync(logloom, join(project, 'node_modules/logloom'))
  return project
}

/** @throws if there are no files, or the compiler fails for any reason other than type errors in them */
export function typeCheck(
  project: string,
  files: readonly string[],
  options: object = {},
): readonly Diagnostic[] {
  const compilerOptions = {
    ...sampleCompilerOptions,
    types: ['node'],
    skipLibCheck: true,
    noErrorTruncation: true,
    ...options,
  }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }))
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['node_modules/typescript/bin/tsc', '--pretty', 'false'],
    {
      cwd: project,
      encoding: 'utf8',
      maxBuffer: 1 << 28,
    },
  )
  if (status === 0) return []
  return stdout
    .trimEnd()
    .split(/\n(?! )/)
    .map(text => {
      const [, file = '', id = '', message = ''] =
        /^(.+?)(\(\d+,\d+\): error TS\d+): (.*)/s.exec(text) ?? []
      if (!files.includes(file)) throw new Error(`tsc exited with ${status}: ${text}${stderr}`)
      return { file, id, message }
    })
}
