// The entry points of a checkout, from the `exports` of its package.json.

import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { listDeclared, listNames, parseFile } from './syntax.ts'

/** Paths are relative to the checkout. */
export interface EntryPoint {
  /** For example `logloom/client`. */
  readonly specifier: string
  readonly source: string
  /** The file that Node loads. */
  readonly built: string
}

export interface Export {
  readonly specifier: string
  readonly name: string
  /** Its name in `module`. */
  readonly localName: string
  /** The source file that the entry point takes it from. */
  readonly module: string
  readonly isValue: boolean
}

interface Conditions {
  readonly node?: Conditions
  readonly default: string
}

export function readEntryPoints(checkout: string): readonly EntryPoint[] {
  const { exports } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as {
    readonly exports: Readonly<Record<string, string | Conditions>>
  }
  return Object.entries(exports).flatMap(([subpath, target]) => {
    if (typeof target === 'string') return []
    const source = toSource(target.default)
    return [{ specifier: join('logloom', subpath), source, built: (target.node ?? target).default }]
  })
}

/** @throws if an entry point does not name its exports */
export function readExports(checkout: string): readonly Export[] {
  return readEntryPoints(checkout).flatMap(({ specifier, source }) =>
    parseFile(join(checkout, source)).statements.flatMap(statement => {
      if (statement.type === 'ExportAllDeclaration') throw new Error(`${source} has \`export *\``)
      if (statement.type !== 'ExportNamedDeclaration') return []
      const isValue = statement.exportKind !== 'type'
      if (statement.source === null) {
        return listDeclared(statement).map(name => ({
          specifier,
          name,
          localName: name,
          module: source,
          isValue,
        }))
      }
      const module = join(dirname(source), statement.source.value)
      return statement.specifiers.map(({ exported, exportKind, local }) => ({
        specifier,
        name: listNames(exported).join(),
        localName: listNames(local).join(),
        module,
        isValue: isValue && exportKind !== 'type',
      }))
    }),
  )
}

function toSource(built: string): string {
  return built.replace(/^\.\/dist\/(.*)\.js$/, '$1.ts')
}
