// Joins the chunks of the shipped CLI and its dependencies into one file with a V8 code cache. The long tests start
// thousands of brokers, and this saves CPU time in each start.
//
// Guarantees: the file is rebuilt from `dist/` for each run, keeps the modules' paths, and runs with the usual flags.
// Tests of the launcher or of module loading use `broker/cli/logloom.cjs` itself.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin } from 'rolldown'
import { nodeFlags } from '../../../../broker/cli/start/node-flags.ts'
import { createDirectory, removeDirectorySync } from '../../temp-directory.ts'

/** Vitest loads this file from its source, and other programs from `dist/`. */
const root = fileURLToPath(
  new URL(import.meta.url.endsWith('.ts') ? '../../../../' : '../../../../../', import.meta.url),
)
const launcher = join(root, 'broker/cli/logloom.cjs')
const main = join(root, 'dist/broker/bundle/cli.js')
/** Native addons, packages that load their own files, and one that few commands load. */
const external = [
  '@aws-sdk/credential-provider-node',
  '@node-rs/crc32',
  'lmdb',
  'msgpackr-extract',
  'pino',
]

/** Vitest's global setup. */
export const setup = (): Promise<() => void> => bundleCli(process.env)

/** For a program: builds a bundle that lasts until it exits, unless CI's runner has passed it one. */
export async function ensureCliBundle(): Promise<void> {
  if (process.env['LOGLOOM_TEST_PREPARED'] === undefined)
    process.once('exit', await bundleCli(process.env))
}

/** Builds the bundle, and puts its path in `env`. @returns the teardown function */
export async function bundleCli(env: NodeJS.ProcessEnv): Promise<() => void> {
  execFileSync(process.execPath, [join(root, 'scripts/bundle.mjs')])
  // The tests report a missing build themselves.
  if (!existsSync(main)) return () => {}
  const folder = createDirectory()
  const modules = join(folder, 'modules.js')
  const command = join(folder, 'logloom.cjs')
  await build({
    input: main,
    platform: 'node',
    tsconfig: false,
    external,
    plugins: [ownUrls],
    checks: { ineffectiveDynamicImport: false, pluginTimings: false },
    output: {
      file: modules,
      format: 'cjs',
      // Cached code cannot use dynamic import.
      codeSplitting: false,
      dynamicImportInCjs: false,
      keepNames: true,
      postBanner: '(function (module, require) { "use strict"; const { exports } = module;',
      postFooter: '})',
    },
  })
  const [head, tail] = readFileSync(launcher, 'utf8').split('\nconst bundle = ')
  if (head === undefined || tail === undefined) throw new Error(`${launcher} has changed`)
  writeFileSync(command, `${head}\n${loader(modules)}`)
  for (const flags of [[], nodeFlags]) await warmCache(flags, command, join(folder, 'data'))
  env['LOGLOOM_TEST_CLI'] = command
  return () => removeDirectorySync(folder)
}

const ownUrls: Plugin = {
  name: 'own URLs',
  load: path => {
    if (!/\/dist\/.*\.js$/.test(path)) return undefined
    const url = JSON.stringify(pathToFileURL(path).href)
    const code = readFileSync(path, 'utf8').replaceAll('import.meta.url', url)
    return { code, moduleSideEffects: true }
  },
}

/**
 * V8 rejects a code cache that was created with other flags. So each set of flags has its own, and the flag that a
 * broker changes at run time is reset before the cache is created.
 */
const loader = (modules: string): string => `const { Script } = require('node:vm')
const v8 = require('node:v8')
const modules = ${JSON.stringify(modules)}
const compiled = modules + '.' + v8.cachedDataVersionTag()
const isCompiled = fs.existsSync(compiled)
const script = new Script(fs.readFileSync(modules, 'utf8'), {
  filename: modules,
  ...(isCompiled ? { cachedData: fs.readFileSync(compiled) } : {}),
})
if (script.cachedDataRejected) process.emitWarning('V8 rejected the code cache: see one-file.ts')
if (process.env.WRITE_CODE_CACHE === '1')
  process.once('exit', () => {
    v8.setFlagsFromString('--heap-growing-percent=0')
    fs.writeFileSync(compiled, script.createCachedData())
  })
const own = { exports: {} }
script.runInThisContext()(own, require('node:module').createRequire(${JSON.stringify(main)}))
void own.exports.main(process.argv.slice(2))
`

/** Runs a broker until it is ready, to write the code cache for these flags of Node. */
async function warmCache(flags: readonly string[], command: string, data: string): Promise<void> {
  const args = [...flags, command, 'start', '--data', data, '--port', '0']
  const broker = spawn(process.execPath, args, {
    env: { ...process.env, WRITE_CODE_CACHE: '1' },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let log = ''
  broker.stderr.on('data', text => {
    log += String(text)
  })
  const ended = once(broker, 'exit')
  await Promise.race([once(broker.stdout, 'data'), ended])
  broker.kill('SIGTERM')
  const [code] = (await ended) as [number | null]
  if (code !== 0) throw new Error(`logloom in one file ended with ${code}: ${log}`)
}
