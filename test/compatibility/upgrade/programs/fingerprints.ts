// Hashes a statement of a release together with the code and the files that it depends on.
//
// Comments, formatting, types and the paths of modules do not affect a hash. Like prune-tests.ts, the analysis follows
// variable names and ignores shadowing inside functions, which can only add a dependency. It stops at packages and at
// the entry points, because all releases run with the same ones.

import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { readEntryPoints, readSubpathImports } from './entry-points.ts'
import { memoize } from './memoize.ts'
import {
  isTypeOnly,
  listDeclared,
  listNames,
  listValueNodes,
  parseFile,
  type SyntaxNode,
} from './syntax.ts'

/** The statements of a module, or of a `describe` in it. */
export interface Block {
  /** Relative to the release. */
  readonly file: string
  readonly statements: readonly SyntaxNode[]
  readonly parent?: Block
}

export interface Statement {
  readonly node: SyntaxNode
  readonly block: Block
}

/** A string stands for something that has no dependencies: an export of a package, or the hash of a data file. */
type Reference = Statement | string

/** These come from the build under test: see run-tests.ts. */
const replacedPath = /^(\.\.|dist|node_modules|package\.json|broker\/cli\/logloom\.cjs)(\/|$)/
const ignoredField = /^(start|end|typeAnnotation|typeArguments|typeParameters|returnType)$/

export function hash(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64')
}

/** Reads each file of the release once, so later changes to it have no effect. */
export class Fingerprints {
  readonly #release: string
  readonly #entryPoints: ReadonlyMap<string, string>
  readonly #subpathImports: ReadonlyMap<string, string>
  readonly #analyses = new Map<SyntaxNode, { code: string; references: readonly Reference[] }>()

  constructor(release: string) {
    this.#release = release
    this.#entryPoints = new Map(readEntryPoints(release).map(each => [each.source, each.specifier]))
    this.#subpathImports = readSubpathImports(release)
  }

  readonly parse = memoize((file: string): Block & { readonly text: string } => ({
    file,
    ...parseFile(join(this.#release, file)),
  }))

  /** Equal for two statements if they have the same code, and so does everything that they refer to. */
  hashStatement(root: Statement): string {
    // Statements can refer to each other in a cycle, so a reference is encoded as a position in this list.
    const reached = [root]
    const positions = new Map([[root.node, 0]])
    const encode = (reference: Reference): string | number => {
      if (typeof reference === 'string') return reference
      const position = positions.get(reference.node) ?? reached.push(reference) - 1
      positions.set(reference.node, position)
      return position
    }
    const parts: unknown[] = []
    for (const statement of reached) {
      const { code, references } = this.#analyze(statement)
      parts.push(code, references.map(encode))
    }
    return hash(parts)
  }

  /** Hashes the statements other than declarations that run when these modules and their imports are loaded. */
  hashSideEffects(modules: readonly string[]): string {
    const loaded = new Set(modules)
    for (const file of loaded) for (const each of this.listImports(file)) loaded.add(each)
    // Imports are sorted by path, so their order changes when files move.
    return hash([...loaded].flatMap(this.#hashOwnSideEffects).sort())
  }

  /** The modules of the release that a file loads, without the entry points. */
  readonly listImports = memoize((file: string): readonly string[] =>
    this.parse(file).statements.flatMap(node => {
      if (!('source' in node) || !node.source || isTypeOnly(node)) return []
      const module = this.#resolveModule(file, String((node.source as { value: unknown }).value))
      return typeof module === 'string' ? [] : [module.file]
    }),
  )

  readonly #hashOwnSideEffects = memoize((file: string): readonly string[] => {
    const block = this.parse(file)
    return block.statements
      .filter(node => !/Declaration$|^Empty|^TS/.test(node.type))
      .map(node => this.hashStatement({ node, block }))
  })

  #analyze({ node, block }: Statement): { code: string; references: readonly Reference[] } {
    const known = this.#analyses.get(node)
    if (known !== undefined) return known
    const paths = new Map<unknown, readonly Reference[]>()
    const references = listValueNodes(node).flatMap((each): readonly Reference[] => {
      if (each.type === 'Identifier') return this.#resolveName(block, each.name)
      const content = this.#readPath(block.file, each)
      if (content !== undefined) paths.set(each, content)
      return content ?? []
    })
    const code = JSON.stringify(node, function (this: SyntaxNode, field, value: unknown) {
      if (paths.has(value)) return 'path'
      // The value of a regular expression or a bigint has no JSON, but other fields of the node have its text.
      if (ignoredField.test(field) || typeof value === 'bigint') return undefined
      return field === 'raw' && this.type === 'Literal' ? undefined : value
    })
    const analysis = { code: hash(code), references }
    this.#analyses.set(node, analysis)
    return analysis
  }

  /** @returns nothing for a global or local variable */
  #resolveName(block: Block | undefined, name: string): readonly Reference[] {
    if (block === undefined) return []
    const nodes = this.#indexNames(block).get(name)
    if (nodes === undefined) return this.#resolveName(block.parent, name)
    return nodes.flatMap((node): readonly Reference[] =>
      node.type === 'ImportDeclaration' ? this.#followImport(block, node, name) : [{ node, block }],
    )
  }

  readonly #indexNames = memoize((block: Block): ReadonlyMap<string, readonly SyntaxNode[]> => {
    const index = new Map<string, readonly SyntaxNode[]>()
    for (const node of block.statements.filter(each => !isTypeOnly(each))) {
      const names =
        node.type === 'ImportDeclaration'
          ? node.specifiers.filter(each => !isTypeOnly(each)).map(({ local }) => local.name)
          : listDeclared(node)
      for (const name of names) index.set(name, [...(index.get(name) ?? []), node])
    }
    return index
  })

  #followImport(
    { file }: Block,
    { source, specifiers }: SyntaxNode & { type: 'ImportDeclaration' },
    local: string,
  ): readonly Reference[] {
    const specifier = specifiers.find(each => each.local.name === local)
    const module = this.#resolveModule(file, source.value)
    if (specifier?.type === 'ImportSpecifier')
      return this.#resolveExport(module, listNames(specifier.imported).join())
    return typeof module === 'string' ? [`${module} ${specifier?.type}`] : this.#listAll(module)
  }

  #resolveExport(module: Block | string, name: string): readonly Reference[] {
    if (typeof module === 'string') return [`${module} ${name}`]
    return module.statements.flatMap((node): readonly Reference[] => {
      if (isTypeOnly(node)) return []
      if (node.type === 'ExportAllDeclaration') {
        const target = this.#resolveModule(module.file, node.source.value)
        if (node.exported === null) return this.#resolveExport(target, name)
        return listNames(node.exported).includes(name) ? this.#listAll(target) : []
      }
      if (node.type !== 'ExportNamedDeclaration') return []
      if (listDeclared(node).includes(name)) return [{ node, block: module }]
      const specifier = node.specifiers.find(each => listNames(each.exported).includes(name))
      if (specifier === undefined) return []
      const local = listNames(specifier.local).join()
      return node.source === null
        ? this.#resolveName(module, local)
        : this.#resolveExport(this.#resolveModule(module.file, node.source.value), local)
    })
  }

  /** The statements of a module that is used as a whole, and those of the modules that it re-exports. */
  #listAll(module: Block | string): readonly Reference[] {
    if (typeof module === 'string') return [module]
    return module.statements.flatMap((node): readonly Reference[] => {
      if (node.type === 'ImportDeclaration' || isTypeOnly(node)) return []
      if (node.type === 'ExportAllDeclaration')
        return this.#listAll(this.#resolveModule(module.file, node.source.value))
      if (node.type !== 'ExportNamedDeclaration' || node.declaration !== null)
        return [{ node, block: module }]
      const names = node.specifiers.flatMap(({ exported }) => listNames(exported))
      return names.flatMap(name => [name, ...this.#resolveExport(module, name)])
    })
  }

  /** @returns the name of a package or an entry point, or `deleted` for a module that select-tests.ts has deleted */
  #resolveModule(importer: string, source: string): Block | string {
    const isRelative = source.startsWith('.')
    const file = isRelative ? join(dirname(importer), source) : this.#subpathImports.get(source)
    if (file === undefined) return source
    return this.#entryPoints.get(file) ?? (this.#exists(file) ? this.parse(file) : 'deleted')
  }

  /** The content of the file or folder that a string names, relative to its module or to the release. */
  #readPath(module: string, node: SyntaxNode): readonly Reference[] | undefined {
    const text =
      node.type === 'TemplateElement' ? node.value.cooked : node.type === 'Literal' && node.value
    if (typeof text !== 'string' || !/^[\w.-]*[./][\w./-]*$/.test(text)) return undefined
    if (text.startsWith('/')) return undefined
    for (const path of [join(dirname(module), text), join(text)]) {
      if (replacedPath.test(path) || !this.#exists(path)) continue
      // A folder that contains the module only serves to build other paths.
      if (module.startsWith(join(path, '/')) || /^\.\/?$/.test(path)) continue
      return path.endsWith('.ts')
        ? this.#listAll(this.#entryPoints.get(path) ?? this.parse(path))
        : [this.#hashData(path)]
    }
    return undefined
  }

  readonly #exists = memoize((path: string): boolean => existsSync(join(this.#release, path)))

  readonly #hashData = memoize((path: string): string => {
    const absolute = join(this.#release, path)
    if (statSync(absolute).isFile()) return hash(readFileSync(absolute, 'base64'))
    const names = readdirSync(absolute).sort()
    return hash(names.map(name => [name, this.#hashData(join(path, name))]))
  })
}
