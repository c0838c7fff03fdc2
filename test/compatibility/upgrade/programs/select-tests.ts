// Selects a release's SDK, HTTP and CLI tests that use only public interfaces, by what they import.
//
// A test may import the entry points, test helpers, and the release's own `wire/` and `base/` modules as a library. A
// helper, such as a fake broker, may import any module that does not load the implementation of an entry point. None of
// these imports refers to a file of the build under test, so its files can move.

import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { readEntryPoints, readExports } from './entry-points.ts'
import { memoize } from './memoize.ts'
import { type Dependency, type PrunedFile, pruneTests, type Scope } from './prune-tests.ts'
import { isTypeOnly, listNames, parseFile, type SourceFile } from './syntax.ts'

const libraryModule = /^wire\/|\/base\//
const helperModule = /^(test|bench)\//

/**
 * Prunes the test files in a copy of a release. Then it deletes the modules that implement the entry points, so that no
 * test can pass on the release's own client or broker.
 *
 * @returns the candidates that still have tests
 */
export function selectTests(
  copy: string,
  isCandidate: (file: string) => boolean,
): readonly string[] {
  const entryPoints = readEntryPoints(copy).map(({ source }) => source)
  const implementations = new Set(
    readExports(copy)
      .filter(({ isValue, module }) => isValue && !libraryModule.test(module))
      .map(({ module }) => module),
  )
  const parse = memoize((file: string): SourceFile => parseFile(join(copy, file)))

  const loadsImplementation = memoize(
    (file: string): boolean =>
      implementations.has(file) ||
      listImports(file, parse(file)).some(({ module }) => loadsImplementation(module)),
  )

  const classify = (file: string, { module, name }: Import): Dependency | undefined => {
    if (entryPoints.includes(module)) return 'public'
    if (helperModule.test(module)) return prune(module).scope.get(name)
    const isAllowed = libraryModule.test(module) || !file.endsWith('.test.ts')
    return isAllowed && !loadsImplementation(module) ? 'library' : 'internal'
  }

  const prune = memoize((file: string): PrunedFile => {
    const imports: Scope = new Map()
    for (const each of listImports(file, parse(file))) {
      const dependency = classify(file, each)
      if (dependency !== undefined) imports.set(each.local, dependency)
    }
    const pruned = pruneTests(parse(file), imports)
    writeFileSync(join(copy, file), pruned.text)
    return pruned
  })

  const candidates = readdirSync(join(copy, 'test'), { recursive: true, encoding: 'utf8' })
    .map(name => `test/${name}`)
    .filter(file => file.endsWith('.test.ts') && isCandidate(file))
  const files = candidates.filter(file => prune(file).kept > 0)
  for (const module of implementations) rmSync(join(copy, module))
  return files
}

interface Import {
  readonly module: string
  /** The variable's name in `module`, and in the importing file. */
  readonly name: string
  readonly local: string
}

/** The values that a file imports or re-exports from other files of the release. */
function listImports(file: string, { statements }: SourceFile): readonly Import[] {
  return statements.flatMap(statement => {
    if (!('specifiers' in statement) || !statement.source?.value.startsWith('.')) return []
    if (isTypeOnly(statement)) return []
    const module = join(dirname(file), statement.source.value)
    return statement.specifiers
      .filter(specifier => !isTypeOnly(specifier))
      .map(specifier => {
        const [name = '', local = name] = listNames(specifier)
        return { module, name, local }
      })
  })
}
