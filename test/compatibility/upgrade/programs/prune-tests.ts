// Removes the tests that use internal interfaces, or no public one, from a test file.
//
// The analysis follows variable names from the imports through declarations and hooks to each test. It ignores
// shadowing inside functions, which can only add a dependency. Line numbers stay the same.

import { flakyTests } from './candidates.ts'
import {
  applyEdits,
  isTypeOnly,
  listChildren,
  listDeclared,
  listNames,
  listValueNodes,
  type SourceFile,
  type SyntaxNode,
} from './syntax.ts'

/**
 * What a variable depends on:
 * - `public`: an entry point or the CLI, and nothing internal
 * - `internal`: an internal module of the product
 * - `library`: it is imported from a module of the release that tests may call, but not spy on
 */
export type Dependency = 'public' | 'internal' | 'library'
export type Scope = Map<string, Dependency>

export interface PrunedFile {
  readonly text: string
  /** The top-level variables. */
  readonly scope: Scope
  /** The number of test definitions that remain. */
  readonly kept: number
}

/** `imports` has the file's imported variables. A helper module loses its internal declarations. */
export function pruneTests({ text, statements }: SourceFile, imports: Scope): PrunedFile {
  const scope = new Map(imports)
  const removals = findRemovals(statements, scope)
  const kept = countTests(statements) - countTests(removals)
  return { text: removeStatements(text, removals), scope, kept }
}

/** Keeps the line numbers of the other statements. */
export function removeStatements(text: string, statements: readonly SyntaxNode[]): string {
  const edits = statements.map(({ start, end }) => ({
    start,
    end,
    text: `;${text.slice(start, end).replaceAll(/[^\n]/g, '')}`,
  }))
  return applyEdits(text, edits)
}

/** The statements to remove from a block. Adds the block's variables to `scope`. */
function findRemovals(statements: readonly SyntaxNode[], scope: Scope): readonly SyntaxNode[] {
  const setup = statements.filter(
    node => node.type !== 'ImportDeclaration' && countTests([node]) === 0,
  )
  // A declaration can refer to a later one.
  while (setup.filter(statement => propagate(statement, scope)).length > 0);
  const hooks = setup.filter(({ type }) => type === 'ExpressionStatement')
  if (hooks.some(hook => findDependency(hook, scope) === 'internal')) return statements

  return statements.flatMap(statement => {
    if (statement.type === 'ImportDeclaration') {
      const values = statement.specifiers.filter(specifier => !isTypeOnly(specifier))
      // An import without values only preloads a module.
      const isInternal =
        values.length === 0
          ? /\.\.\/(broker|client|loglets)\//.test(statement.source.value)
          : values.every(({ local }) => scope.get(local.name) === 'internal')
      return isInternal ? [statement] : []
    }
    const dependency = findDependency(statement, scope)
    if (setup.includes(statement)) return dependency === 'internal' ? [statement] : []
    const body = findSuiteBody(statement)
    if (body === undefined) return dependency === 'public' && !isFlaky(statement) ? [] : [statement]
    const removals = findRemovals(body, new Map(scope))
    return countTests(removals) === countTests(body) ? [statement] : removals
  })
}

/** Passes a statement's dependency on to the variables that it sets. @returns whether `scope` has changed */
function propagate(statement: SyntaxNode, scope: Scope): boolean {
  const dependency = findDependency(statement, scope)
  if (dependency === undefined) return false
  const assigned = listValueNodes(statement).flatMap(node =>
    dependency === 'public' && node.type === 'AssignmentExpression' ? listNames(node.left) : [],
  )
  const changed = [...listDeclared(statement), ...assigned].filter(
    name => scope.get(name) !== dependency && scope.get(name) !== 'internal',
  )
  for (const name of changed) scope.set(name, dependency)
  return changed.length > 0
}

function findDependency(statement: SyntaxNode, scope: Scope): Dependency | undefined {
  const isLibrary = (node: SyntaxNode | undefined): boolean =>
    node?.type === 'Identifier' && scope.get(node.name) === 'library'
  const found = listValueNodes(statement).map((node): Dependency | undefined => {
    if (node.type === 'Identifier') return scope.get(node.name)
    if (node.type === 'Literal' && String(node.value).endsWith('logloom.cjs')) return 'public'
    // The build under test does not use the release's modules, so a spy on them would see nothing.
    const isSpy =
      node.type === 'CallExpression'
        ? isMember(node.callee, 'spyOn') && isLibrary(node.arguments[0])
        : node.type === 'MemberExpression' && isMember(node, 'prototype') && isLibrary(node.object)
    return isSpy ? 'internal' : undefined
  })
  return (['internal', 'public'] as const).find(dependency => found.includes(dependency))
}

function isFlaky(test: SyntaxNode): boolean {
  return listValueNodes(test).some(node => node.type === 'Literal' && flakyTests.has(node.value))
}

function isMember(node: SyntaxNode, name: string): boolean {
  return node.type === 'MemberExpression' && listNames(node.property)[0] === name
}

/** The statements of a `describe`. One with parameters is kept or removed as a whole, like a loop around tests. */
export function findSuiteBody(statement: SyntaxNode): readonly SyntaxNode[] | undefined {
  if (statement.type !== 'ExpressionStatement' || statement.expression.type !== 'CallExpression')
    return undefined
  const { callee, arguments: args } = statement.expression
  const callback = args.at(-1)
  if (listNames(callee).join() !== 'describe' || callback?.type !== 'ArrowFunctionExpression')
    return undefined
  return callback.body.type === 'BlockStatement' ? callback.body.body : undefined
}

/** The number of test definitions; `it.each` is one. */
export function countTests(nodes: readonly SyntaxNode[]): number {
  return nodes.reduce((sum, node) => {
    const isTest = node.type === 'CallExpression' && listNames(node.callee)[0] === 'it'
    return sum + (isTest ? 1 : countTests(listChildren(node).map(([, child]) => child)))
  }, 0)
}
