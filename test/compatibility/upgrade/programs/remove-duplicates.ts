// Removes the tests that a newer release has too from a copy of a release.
//
// The fingerprint of a test covers its own code, the titles and the setup of the blocks around it, the release's setup
// file, and everything that those depend on (fingerprints.ts). It does not cover the other tests of the file.

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Block, Fingerprints, hash } from './fingerprints.ts'
import { countTests, findSuiteBody, removeStatements } from './prune-tests.ts'
import { listChildren, type SyntaxNode } from './syntax.ts'

export interface DistinctTests {
  /** The files that still have tests. */
  readonly files: readonly string[]
  /** Numbers of test definitions; `it.each` is one. */
  readonly distinct: number
  readonly duplicates: number
  /** Of all tests, including the duplicates. */
  readonly fingerprints: readonly string[]
}

/** A statement that defines tests, or a `describe` with those that it contains. */
interface Test {
  readonly node: SyntaxNode
  readonly fingerprints: readonly string[]
  readonly children: readonly Test[]
}

/** The second is the path up to 0.11.0. */
const setupFiles = ['test/support/setup.ts', 'test/setup.ts']

/** Edits `files` in `copy`, after selectTests has pruned them. `newer` has the fingerprints of the newer releases. */
export function removeDuplicates(
  copy: string,
  files: readonly string[],
  newer: ReadonlySet<string>,
): DistinctTests {
  const release = new Fingerprints(copy)
  const setup = setupFiles.filter(file => existsSync(join(copy, file)))
  const analyzed = files.map(file => {
    const module = release.parse(file)
    const context = release.hashSideEffects([...setup, ...release.listImports(file)])
    const tests = listTests(release, module, context)
    const removals = findDuplicates(tests, newer)
    const duplicates = countTests(removals)
    const distinct = countTests(module.statements) - duplicates
    return { file, text: removeStatements(module.text, removals), tests, distinct, duplicates }
  })
  for (const { file, text } of analyzed) writeFileSync(join(copy, file), text)
  return {
    files: analyzed.filter(({ distinct }) => distinct > 0).map(({ file }) => file),
    distinct: analyzed.reduce((sum, { distinct }) => sum + distinct, 0),
    duplicates: analyzed.reduce((sum, { duplicates }) => sum + duplicates, 0),
    fingerprints: analyzed.flatMap(({ tests }) => tests.flatMap(test => test.fingerprints)),
  }
}

function listTests(release: Fingerprints, block: Block, outerContext: string): readonly Test[] {
  const hashNode = (node: SyntaxNode): string => release.hashStatement({ node, block })
  const tests = block.statements.filter(node => countTests([node]) > 0)
  const setup = block.statements.filter(node => !tests.includes(node) && hasSideEffects(node))
  const context = hash([outerContext, setup.map(hashNode)])
  return tests.map((node): Test => {
    const statements = findSuiteBody(node)
    if (statements === undefined)
      return { node, fingerprints: [hash([context, hashNode(node)])], children: [] }
    const suite = { file: block.file, statements, parent: block }
    const children = listTests(
      release,
      suite,
      hash([context, listSuiteOptions(node).map(hashNode)]),
    )
    return { node, fingerprints: children.flatMap(child => child.fingerprints), children }
  })
}

/** A `describe` that has only duplicates is removed as a whole, because vitest fails an empty one. */
function findDuplicates(tests: readonly Test[], newer: ReadonlySet<string>): readonly SyntaxNode[] {
  return tests.flatMap(({ node, fingerprints, children }) =>
    fingerprints.every(each => newer.has(each)) ? [node] : findDuplicates(children, newer),
  )
}

/** A `describe` call without its callback: the callee, the title and the options. */
function listSuiteOptions(suite: SyntaxNode): readonly SyntaxNode[] {
  if (suite.type !== 'ExpressionStatement' || suite.expression.type !== 'CallExpression') return []
  return [suite.expression.callee, ...suite.expression.arguments.slice(0, -1)]
}

/** Whether a statement can affect a test that does not refer to it, as `const broker = useBroker()` does with hooks. */
function hasSideEffects(node: SyntaxNode): boolean {
  if (/Function|^ImportDeclaration$/.test(node.type)) return false
  return (
    /^(Call|New|Await|Assignment|Update|TaggedTemplate)Expression$|^ExpressionStatement$/.test(
      node.type,
    ) || listChildren(node).some(([, child]) => hasSideEffects(child))
  )
}
