// Rewrites a release's declaration files, so that the compiler can compare each export with its successor.
//
// - An export `X` becomes `ReleasedX`, and `X` then refers to the build under test. So a change shows only in the
//   export that has it, and brands and classes with private members stay comparable.
// - Methods become properties, because the compiler compares the parameters of methods bivariantly.
// - Internal classes become `any`, unless they are base classes.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Export, readExports } from './entry-points.ts'
import {
  applyEdits,
  type Edit,
  listDeclared,
  listNames,
  parseFile,
  type SourceFile,
  type SyntaxNode,
  unwrapExport,
} from './syntax.ts'

export interface Declaration {
  /** The path of its source file. */
  readonly module: string
  readonly name: string
  /** Several for an overloaded function. */
  readonly nodes: readonly SyntaxNode[]
}

/** The declaration files that the entry points of a built release reach. */
export class Declarations {
  readonly exports: readonly (Export & Declaration)[]
  readonly #files: ReadonlyMap<string, SourceFile>

  private constructor(files: ReadonlyMap<string, SourceFile>, exports: readonly Export[]) {
    this.#files = files
    this.exports = exports.map(each => {
      const declaration = this.resolve(each.module, each.localName)
      if (declaration === undefined) throw new Error(`cannot find the declaration of ${each.name}`)
      return { ...each, ...declaration, name: each.name, localName: declaration.name }
    })
  }

  static read(release: string): Declarations {
    const exports = readExports(release)
    const files = new Map<string, SourceFile>()
    const modules = new Set(exports.map(({ module }) => module))
    for (const module of modules) {
      const file = parseFile(join(release, 'dist', declarationPath(module)))
      files.set(module, file)
      for (const [, path = ''] of file.text.matchAll(/(?:from |import\()['"](\.[^'"]+\.ts)['"]/g)) {
        modules.add(join(dirname(module), path))
      }
    }
    return new Declarations(files, exports)
  }

  /** Follows imports and re-exports. @returns undefined for globals and for names from other packages */
  resolve(module: string, name: string): Declaration | undefined {
    const statements = this.#files.get(module)?.statements ?? []
    const nodes = statements.filter(each => listDeclared(each).includes(name)).map(unwrapExport)
    if (nodes.length > 0) return { module, name, nodes }
    for (const statement of statements) {
      if (!('specifiers' in statement) || statement.source === null) continue
      const [original] =
        statement.specifiers.map(listNames).find(names => names.at(-1) === name) ?? []
      if (original !== undefined)
        return this.resolve(join(dirname(module), statement.source.value), original)
    }
    return undefined
  }

  /** Writes the rewritten files below `folder`. */
  write(folder: string): void {
    const baseClasses = [...this.#files.values()]
      .flatMap(({ statements }) => statements.map(unwrapExport))
      .flatMap(node =>
        node.type === 'ClassDeclaration' && node.superClass ? listNames(node.superClass) : [],
      )
    for (const [module, { text, statements }] of this.#files) {
      const exported = new Map(
        this.exports.filter(each => each.module === module).map(each => [each.localName, each]),
      )
      const edits = statements.map(unwrapExport).flatMap((node): readonly Edit[] => {
        const [name = ''] = listDeclared(node)
        if (exported.has(name)) {
          const start = node.start + text.slice(node.start).search(new RegExp(`\\b${name}\\b`))
          return [{ start, end: start, text: 'Released' }, ...convertMethods(text, node)]
        }
        if (node.type !== 'ClassDeclaration' || baseClasses.includes(name))
          return convertMethods(text, node)
        const parameters = node.typeParameters
          ? text.slice(node.typeParameters.start, node.typeParameters.end)
          : ''
        return [{ start: node.start, end: node.end, text: `type ${name}${parameters} = any;` }]
      })
      const imports = [...exported].map(
        ([local, { name, specifier }]) =>
          `import { ${name} as ${local} } from '${specifier}'; export { ${local} };\n`,
      )
      const path = join(folder, declarationPath(module))
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, applyEdits(text, edits) + imports.join(''))
    }
  }
}

function declarationPath(module: string): string {
  return module.replace(/\.ts$/, '.d.ts')
}

/** Turns `m(a): A; m(b): B;` into `m: { (a): A; (b): B; };`. */
function convertMethods(text: string, node: SyntaxNode): readonly Edit[] {
  if (node.type !== 'ClassDeclaration' && node.type !== 'TSInterfaceDeclaration') return []
  const methods = node.body.body
    .filter(member => 'kind' in member && member.kind === 'method')
    .map(({ start, end }) => {
      const source = text.slice(start, end)
      const at = source.search(/[<(]/)
      return { start, end, name: source.slice(0, at), signature: source.slice(at) }
    })
  return methods.map(({ start, end, name, signature }, i) => {
    const open = methods[i - 1]?.name === name ? '' : `${name}: { `
    const close = methods[i + 1]?.name === name ? '' : ' };'
    return { start, end, text: open + signature + close }
  })
}
