// The code samples of the manual, as complete modules.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from './pages.ts'

export interface Sample {
  readonly name: string
  readonly language: string
  readonly text: string
  readonly file: string | undefined
}

/** The options with which samples must type-check. */
export const sampleCompilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  useUnknownInCatchVariables: false,
  checkJs: true,
  noEmit: true,
  target: 'esnext',
  module: 'esnext',
  moduleResolution: 'bundler',
  moduleDetection: 'force',
  jsx: 'react-jsx',
  lib: ['esnext', 'dom'],
} as const

/** The path of a Next.js sample, from its first line. test/compatibility/deployment/ builds and runs those. */
export function projectPathOf(text: string): string | undefined {
  return /^\/\/ ((?:app|lib)\/\S+)\n/.exec(text)?.[1]
}

/** The path of a NestJS sample, from its first line. test/docs/sessions.long.test.ts compiles and runs those. */
export function nestPathOf(text: string): string | undefined {
  return /^\/\/ (src\/\S+)\n/.exec(text)?.[1]
}

/** A sample that imports neither logloom nor kafkajs continues the first sample of its page. */
export function samplesOf({ name, blocks }: Page): readonly Sample[] {
  const samples = blocks.filter(
    ({ language, text }) =>
      /^(js|ts|jsx|tsx|html)$/.test(language) &&
      (projectPathOf(text) ?? nestPathOf(text)) === undefined,
  )
  const first = samples[0]?.text ?? ''
  return samples.map(({ language, text, line, file }) => {
    const isComplete =
      language === 'html' || file !== undefined || /from '(logloom|kafkajs)/.test(text)
    return {
      name: `${name}:${line}`,
      language,
      file,
      text: isComplete ? text : `${first}\n${text}`,
    }
  })
}

/**
 * Saves samples for a type check. Each page gets a folder, because samples of different pages may have the same name.
 * @returns their paths from `project`
 * @throws EEXIST if two samples of a page have the same name
 */
export function saveSamples(project: string, samples: readonly Sample[]): readonly string[] {
  return samples.map(({ name, language, text, file }) => {
    const [page = '', line] = name.split(':')
    const path = `${page}/${file ?? `${line}.${language}`}`
    mkdirSync(join(project, page), { recursive: true })
    writeFileSync(join(project, path), text, { flag: 'wx' })
    return path
  })
}
