// The bundle that Node loads (docs/internals/design/package.md).
//
// Areas: scripts

import { execFile } from 'node:child_process'
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type BuildOptions, build } from 'esbuild'
import { expect, it } from 'vitest'
import { rootDirectory } from '../../repo/sources.ts'
import { launcherPath } from '../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { readEntryPoints } from '../upgrade/programs/entry-points.ts'

const bundle = join(rootDirectory, 'dist/broker/bundle')
const entryPoints = readEntryPoints(rootDirectory)
const specifiers = JSON.stringify(entryPoints.map(({ specifier }) => specifier))

async function runNode(args: readonly string[], cwd = rootDirectory): Promise<string> {
  return (await promisify(execFile)(process.execPath, args, { cwd })).stdout.trim()
}

/** Runs the body of an async function that has `require`. @returns its result */
async function evaluate<T>(body: string, ...flags: readonly string[]): Promise<T> {
  const code = `(async () => { ${body} })().then(result => console.log(JSON.stringify(result)))`
  return JSON.parse(await runNode([...flags, '-e', code])) as T
}

it('has the exports of the modules, with the same names of functions and classes', async () => {
  const expected: unknown[] = []
  for (const { source } of entryPoints) {
    const exports = (await import(join(rootDirectory, source))) as Record<string, { name?: string }>
    expected.push(
      Object.fromEntries(Object.entries(exports).map(([key, { name = '' }]) => [key, name])),
    )
  }
  const found = await evaluate(`return ${specifiers}.map(each =>
    Object.fromEntries(Object.entries(require(each)).map(([key, { name = '' }]) => [key, name])))`)
  expect(found).toEqual(expected)
})

it('has each module once, in chunks that form no cycle', () => {
  const names = readdirSync(bundle).filter(name => name.endsWith('.js'))
  const chunks = new Map(names.map(name => [name, readFileSync(join(bundle, name), 'utf8')]))
  const modules = [...chunks.values()].flatMap(code => code.match(/^\/\/ dist\/.*/gm) ?? [])
  expect(modules).toContain('// dist/loglets/contract.js')
  expect(modules).toEqual([...new Set(modules)])
  const visit = (name: string, path: readonly string[]): void => {
    expect(path).not.toContain(name)
    for (const [, target = ''] of chunks.get(name)?.matchAll(/^import .*"\.\/(.*)";$/gm) ?? []) {
      visit(target, [...path, name])
    }
    chunks.delete(name)
  }
  for (const name of names) visit(name, [])
})

it.each([
  ['node', true],
  ['module', false],
  ['browser', false],
  ['edge-light', false],
  ['bun', false],
])('is selected by import and require with the condition %s: %s', async (condition, isBundle) => {
  const code = `import { createRequire } from 'node:module'
    for (const each of ${specifiers}) {
      console.log(new URL(import.meta.resolve(each)).pathname, createRequire(import.meta.url).resolve(each))
    }`
  for (const line of (await runNode(['-C', condition, '--input-type=module', '-e', code])).split(
    '\n',
  )) {
    const [imported = '', required] = line.split(' ')
    expect(required).toBe(imported)
    expect(imported.startsWith(bundle)).toBe(isBundle)
  }
})

it('is bundled again, with its dependencies, only if a bundler lacks the module condition', async () => {
  const outfile = join(temporaryDirectory(), 'app.cjs')
  const stdin = {
    contents: "console.log(typeof require('logloom/client').connect)",
    resolveDir: rootDirectory,
  }
  const usesBundle = async (options: BuildOptions): Promise<boolean> => {
    const { metafile } = await build({
      ...options,
      stdin,
      outfile,
      bundle: true,
      platform: 'node',
      metafile: true,
      logLevel: 'error',
    })
    expect(await runNode([outfile])).toBe('function')
    return Object.keys(metafile.inputs).some(path => path.includes('/bundle/'))
  }
  expect(await usesBundle({})).toBe(false)
  expect(await usesBundle({ conditions: ['module-sync'] })).toBe(true)
})

it('is bundled again as ESM, with the usual banner for `require`', async () => {
  const outfile = join(temporaryDirectory(), 'app.mjs')
  const contents = "import { connect } from 'logloom/client'; console.log(typeof connect)"
  await build({
    stdin: { contents, resolveDir: rootDirectory },
    banner: {
      js: "import { createRequire } from 'module'; const require = createRequire(import.meta.url);",
    },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['production'],
    logLevel: 'error',
  })
  expect(await runNode([outfile])).toBe('function')
})

it('gives a custom loglet the classes of the CLI that loads it', async () => {
  const project = temporaryDirectory()
  mkdirSync(join(project, 'node_modules'))
  symlinkSync(rootDirectory, join(project, 'node_modules/logloom'))
  writeFileSync(
    join(project, 'loglet.mjs'),
    `import { LogletSealedError } from 'logloom/loglets'
    export default ({ loglets }) => { console.log(loglets.LogletSealedError === LogletSealedError); process.exit() }`,
  )
  const start = ['start', '--port', '0', '--loglet-modules', './loglet.mjs']
  expect(await runNode([launcherPath, ...start], project)).toBe('true')
})

it('runs a broker with its console and version, without loading unused dependencies', async () => {
  const result = await evaluate(`
    const broker = await require('logloom').startBroker({ loglet: 'memory', port: 0 })
    const { status } = await fetch(broker.url.replace('ws', 'http') + '/console/')
    const loaded = ['ws', 'pino', 'lmdb', 'prom-client'].filter(name => require.resolve(name) in require.cache)
    const metrics = await (await fetch(broker.url.replace('ws', 'http') + '/metrics')).text()
    await broker.close()
    return { status, loaded, hasVersion: metrics.includes('version="' + require('./package.json').version) }`)
  expect(result).toEqual({ status: 200, loaded: ['ws'], hasVersion: true })
})

it('names functions in a stack trace, and with source maps their modules and lines', async () => {
  const code =
    "try { require('logloom/client').parseResumeToken('?') } catch ({ stack }) { return stack }"
  expect(await evaluate(code)).toMatch(/parseResumeToken \(.*bundle\/client-/)
  const stack = await evaluate<string>(code, '--enable-source-maps')
  const [, path = '', line] = /\((\/.*\.js):(\d+):/.exec(stack) ?? []
  expect(path).not.toContain(bundle)
  expect(readFileSync(path, 'utf8').split('\n')[Number(line) - 1]).toContain('new LogloomError')
})

it('reads no files when it is imported from an installed package', async () => {
  const app = temporaryDirectory()
  const installed = join(app, 'node_modules/logloom')
  for (const path of ['package.json', 'dist/broker/bundle']) {
    cpSync(join(rootDirectory, path), join(installed, path), { recursive: true })
  }
  symlinkSync(join(rootDirectory, 'node_modules'), join(installed, 'node_modules'))
  // The loader and the dependencies are the callers of all other reads.
  const code = `const fs = require('node:fs')
    const reads = []
    for (const [name, call] of Object.entries(fs)) {
      if (!name.endsWith('Sync') || typeof call !== 'function') continue
      fs[name] = Object.assign((...args) => {
        const caller = new Error().stack.split('\\n').slice(2).find(line => !line.includes('<anonymous>'))
        if (caller?.includes('dist/broker/bundle')) reads.push(name + ' ' + args[0])
        return call(...args)
      }, call)
    }
    require('node:module').syncBuiltinESMExports()
    for (const specifier of ${specifiers}) require(specifier)
    console.log(JSON.stringify(reads))`
  expect(JSON.parse(await runNode(['-e', code], app))).toEqual([])
})

it('is not used after the compiler has changed the modules', async () => {
  const checkout = temporaryDirectory()
  const buildInfo = ['wire', 'loglets', 'client', 'broker', 'broker/cli'].map(
    name => `dist/${name}/.tsbuildinfo`,
  )
  const scripts = ['scripts', 'broker/cli/logloom.cjs']
  for (const path of ['package.json', 'dist/broker/bundle', ...scripts, ...buildInfo]) {
    cpSync(join(rootDirectory, path), join(checkout, path), { recursive: true })
  }
  symlinkSync(join(rootDirectory, 'node_modules'), join(checkout, 'node_modules'))
  const version = ['broker/cli/logloom.cjs', '--version']
  expect(await runNode(version, checkout)).toMatch(/^\d/)

  writeFileSync(
    join(checkout, 'dist/broker/cli/main.js'),
    "export const main = () => console.log('changed')",
  )
  appendFileSync(join(checkout, 'dist/broker/cli/.tsbuildinfo'), ' ')
  expect(await runNode(version, checkout)).toBe('changed')
  await expect(runNode(['-e', "import('logloom/client')"], checkout)).rejects.toThrow(
    'run `npm run build`',
  )
})
