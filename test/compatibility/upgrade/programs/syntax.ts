// Parses and edits TypeScript with the parser that comes with vitest.

import { readFileSync } from 'node:fs'
import { parseAst, type Vite } from 'vitest/node'

export type SyntaxNode = Vite.ESTree.Node

export interface SourceFile {
  readonly text: string
  readonly statements: readonly SyntaxNode[]
}

/** Replaces the characters `[start, end)`. */
export interface Edit {
  readonly start: number
  readonly end: number
  readonly text: string
}

/** @throws on a syntax error */
export function parseFile(path: string): SourceFile {
  const text = readFileSync(path, 'utf8')
  const program = parseAst(text, { lang: path.endsWith('.d.ts') ? 'dts' : 'ts' }, path)
  return { text, statements: program.body }
}

/** The direct children of a node, each with the name of its field. */
export function listChildren(node: SyntaxNode): readonly (readonly [string, SyntaxNode])[] {
  return Object.entries(node).flatMap(([field, value]: [string, unknown]) =>
    [value]
      .flat()
      .filter(isNode)
      .map(child => [field, child] as const),
  )
}

/** A node and its descendants, without types and the names of properties. */
export function listValueNodes(node: SyntaxNode): readonly SyntaxNode[] {
  if (/^TS(Type|Interface|ClassImplements)/.test(node.type)) return []
  const isComputed = 'computed' in node && node.computed
  const children = listChildren(node).filter(
    ([field]) => isComputed || !/^(key|property)$/.test(field),
  )
  return [node, ...children.flatMap(([, child]) => listValueNodes(child))]
}

/** The variable names that occur in a node. */
export function listNames(node: SyntaxNode): readonly string[] {
  return listValueNodes(node).flatMap(each => (each.type === 'Identifier' ? [each.name] : []))
}

/** The declaration of an `export` statement, or the statement itself. */
export function unwrapExport(statement: SyntaxNode): SyntaxNode {
  return statement.type === 'ExportNamedDeclaration'
    ? (statement.declaration ?? statement)
    : statement
}

/** The names that a statement declares. */
export function listDeclared(statement: SyntaxNode): readonly string[] {
  const node = unwrapExport(statement)
  if (node.type === 'VariableDeclaration')
    return node.declarations.flatMap(({ id }) => listNames(id))
  return 'id' in node && node.id !== null ? listNames(node.id) : []
}

/** Applies edits that do not overlap. */
export function applyEdits(source: string, edits: readonly Edit[]): string {
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce(
      (result, { start, end, text }) => result.slice(0, start) + text + result.slice(end),
      source,
    )
}

function isNode(value: unknown): value is SyntaxNode {
  return typeof value === 'object' && value !== null && 'type' in value
}
