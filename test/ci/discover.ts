// Finds the targets by path. A test file may qualify itself in its header:
//
//   // Areas: broker/kafka, client/producer     it also tests these
//   // CI: gate, timing                         a long test that each change runs; it must run alone

import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { rootDirectory, sourceFiles } from '../repo/sources.ts'
import type { Run, Target } from './target.ts'

const flags: readonly string[] = ['gate', 'timing']

export async function findTargets(): Promise<readonly Target[]> {
  const targets: Target[] = []
  for (const file of sourceFiles('test')) {
    if (file.endsWith('.runs.ts')) targets.push(...(await loadRuns(file)))
    else if (file.endsWith('.test.ts')) {
      targets.push(parseTestFile(file, readFileSync(join(rootDirectory, file), 'utf8')))
    }
  }
  return targets
}

/** @throws if the header has an unknown flag, or one without effect */
export function parseTestFile(file: string, text: string): Target {
  const header = text.split(/^import /m)[0] ?? ''
  const field = (name: string): readonly string[] =>
    [...header.matchAll(new RegExp(`^// ${name}: (.*)`, 'gm'))].flatMap(([, list = '']) =>
      list.split(/,\s*/),
    )
  const isLong = file.endsWith('.long.test.ts')
  const wrong = field('CI').find(flag => !isLong || !flags.includes(flag))
  if (wrong !== undefined) {
    throw new Error(`${file} has "CI: ${wrong}"; only a long test has flags: ${flags.join(', ')}`)
  }
  const common = { name: file, file, areas: [ownArea(file), ...field('Areas')] }
  if (!isLong) return { ...common, when: 'gate', load: 'light', action: { kind: 'short' } }
  return {
    ...common,
    when: field('CI').includes('gate') ? 'gate' : 'changed',
    load: field('CI').includes('timing') ? 'timing' : 'heavy',
    action: { kind: 'vitest', paths: [file] },
  }
}

async function loadRuns(file: string): Promise<readonly Target[]> {
  // The runner is compiled, and its tests load the sources.
  const path = import.meta.url.endsWith('.ts') ? file : join('dist', file.replace(/\.ts$/, '.js'))
  const url = pathToFileURL(join(rootDirectory, path)).href
  const { runs } = (await import(url)) as { readonly runs: readonly Run[] }
  return runs.map(({ name, areas = [], when = 'changed', load = 'heavy', action }) => ({
    name: `${file}: ${name}`,
    file,
    areas: [ownArea(file), ...areas],
    when,
    load,
    action,
  }))
}

/** The area of a file in test/. */
export function ownArea(file: string): string {
  return dirname(file).replace(/^test\//, '')
}
