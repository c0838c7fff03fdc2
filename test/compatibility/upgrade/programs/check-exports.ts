// Compares the type of each export of a release with that in another build: see type-breaks.ts for the rules.

import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Declaration, Declarations } from './declarations.ts'
import type { Export } from './entry-points.ts'
import { type Folders, type Result, toResults } from './results.ts'
import { listChildren, listNames, type SyntaxNode } from './syntax.ts'
import { createProject, typeCheck } from './type-check.ts'

const rules = new URL('type-breaks.ts', import.meta.url.replace('/dist/test/', '/test/'))

/** @returns a result for each compatible export, and for each break */
export function checkExports(folders: Folders): readonly Result[] {
  const project = createProject(folders, 'exports')
  const declarations = Declarations.read(folders.release)
  declarations.write(join(project, 'release'))
  copyFileSync(rules, join(project, 'type-breaks.ts'))
  const inputs = findInputs(declarations)
  const files = declarations.exports.map((each, i) => {
    writeFileSync(
      join(project, `${i}.ts`),
      generateCheck(
        each,
        each.nodes.some(node => inputs.has(node)),
      ),
    )
    return `${i}.ts`
  })
  const diagnostics = typeCheck(project, files, { exactOptionalPropertyTypes: true })
  return declarations.exports.flatMap(({ specifier, name }, i): readonly Result[] => {
    const failures = diagnostics
      .filter(({ file }) => file === files[i])
      .flatMap(({ message }) => parseBreaks(message))
    const isMissing = failures.some(failure => failure.includes('has no exported member'))
    return toResults(`exports: ${specifier} ${name}`, isMissing ? ['it is not exported'] : failures)
  })
}

/** A module that compiles only if the export has no breaks. The compiler's error lists them. */
function generateCheck(
  { specifier, name, localName, module, isValue, nodes: [node] }: Export & Declaration,
  isInput: boolean,
): string {
  const isClass = node?.type === 'ClassDeclaration'
  const breaks: string[] = []
  if (
    isClass ||
    node?.type === 'TSInterfaceDeclaration' ||
    node?.type === 'TSTypeAliasDeclaration'
  ) {
    const parameters = node.typeParameters?.params ?? []
    const args = parameters.map(({ constraint }, i) => (constraint ? 'any' : `{ argument: ${i} }`))
    const required = args.filter((_, i) => !parameters[i]?.default)
    for (const list of [args, required].map(each => (each.length > 0 ? `<${each.join()}>` : ''))) {
      const pair = `Unbranded<Old${list}>, Unbranded<New${list}>`
      breaks.push(`OutputBreaks<${pair}>`)
      if (isInput && !isClass) breaks.push(`InputBreaks<${pair}>`)
    }
  }
  if (isValue) breaks.push(`${isClass ? 'Class' : 'Output'}Breaks<typeof Old, typeof New>`)
  return `import { ${name} as New } from '${specifier}'
import type { Released${localName} as Old } from './release/${module}'
import type { ClassBreaks, InputBreaks, OutputBreaks, Unbranded } from './type-breaks.ts'
declare const breaks: \`\${${breaks.join(' | ')}};\`
export const none: 'none' = breaks
${isValue ? 'void New' : ''}
`
}

function parseBreaks(message: string): readonly string[] {
  const breaks = [...message.matchAll(/"([^"]+);"/g)].map(([, text = '']) => text)
  return breaks.length > 0 ? [...new Set(breaks)] : [message]
}

/** The declarations whose values programs create: those in contravariant positions of the exported values. */
function findInputs(declarations: Declarations): ReadonlySet<SyntaxNode> {
  const inputs = new Set<SyntaxNode>()
  const outputs = new Set<SyntaxNode>()
  const visit = (module: string, node: SyntaxNode, isInput: boolean): void => {
    const visited = isInput ? inputs : outputs
    if (visited.has(node)) return
    visited.add(node)
    const exported = declarations.exports.find(({ nodes }) => nodes.includes(node))
    if (node.type === 'ClassDeclaration') {
      if (exported === undefined) return
      for (const member of node.body.body) {
        const isConstructor = 'kind' in member && member.kind === 'constructor'
        if (exported.isValue || !isConstructor) visit(module, member, false)
      }
      return
    }
    for (const [field, child] of listChildren(node)) {
      const target = /^(typeName|expression)$/.test(field)
        ? declarations.resolve(module, listNames(child).join())
        : undefined
      const isParameter = field === 'params' && 'returnType' in node
      for (const each of target?.nodes ?? [child])
        visit(target?.module ?? module, each, isInput !== isParameter)
    }
  }
  for (const { module, nodes } of declarations.exports.filter(({ isValue }) => isValue)) {
    for (const node of nodes) visit(module, node, false)
  }
  return inputs
}
