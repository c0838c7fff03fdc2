// An empty NestJS project, with the packages that setup.sh has installed.

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const tools = process.env['LOGLOOM_TEST_DOCS']
export const hasNest = tools !== undefined

/** NestJS needs the legacy decorators and their metadata. */
const compilerOptions = {
  module: 'nodenext',
  target: 'es2023',
  strict: true,
  isolatedModules: true,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
  skipLibCheck: true,
  types: ['node'],
  rootDir: 'src',
  outDir: 'dist',
}

export function createNestProject(folder: string): void {
  mkdirSync(join(folder, 'src'))
  symlinkSync(`${tools}/nest/node_modules`, join(folder, 'node_modules'))
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ type: 'module' }))
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
}
