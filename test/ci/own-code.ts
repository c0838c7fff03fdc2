// Finds the modules of test/ that a target loads.

import { importsOf } from '../repo/sources.ts'
import type { Target } from './target.ts'

/** @returns a function from a target to its file, its program or test files, and what those import from test/ */
export function indexOwnCode(): (target: Target) => ReadonlySet<string> {
  const imports = new Map<string, string[]>()
  for (const { file, target } of importsOf('test')) {
    if (target.startsWith('test/')) imports.getOrInsertComputed(file, () => []).push(target)
  }
  return ({ file, action }) => {
    const code = new Set([file])
    if (action.kind === 'vitest') for (const path of action.paths) code.add(path)
    if (action.kind === 'program') {
      for (const arg of action.command) code.add(arg.replace(/^dist\/(.*)\.js$/, '$1.ts'))
    }
    // The loop also visits the files that it adds.
    for (const each of code) for (const imported of imports.get(each) ?? []) code.add(imported)
    return code
  }
}
