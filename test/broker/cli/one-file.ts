// Bundles the CLI into one file with a V8 code cache. The long tests start thousands of processes; this halves the CPU
// time of a command and cuts a broker's startup to a third.
//
// Guarantees: the bundle is rebuilt from `dist/` for each run, keeps the modules' paths, and runs with the usual flags.
// Tests of the launcher or of module loading use `broker/cli/logloom.cjs` itself.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const launcher = join(root, 'broker/cli/logloom.cjs')
const main = join(root, 'dist/broker/cli/main.js')
/** Native addons, packages that load their own files, and one that few commands load. */
const external = [
  '@aws-sdk/credential-provider-node',
  '@node-rs/crc32',
  'bufferutil',
  'lmdb',
  'msgpackr-extract',
  'pino',
]

/** Builds the bundle and publishes its path to the tests. @returns the teardown function */
export async function setup(): Promise<() => void> {
  // The tests report a missing build themselves.
  if (!existsSync(main)) return () => {}
  const folder = mkdtempSync(join(tmpdir(), 'logloom-one-file-'))
  const modules = join(folder, 'modules.js')
  const command = join(folder, 'logloom.cjs')
  await build({
    entryPoints: [main],
    outfile: modules,
    bundle: true,
    platform: 'node',
    format: 'cjs',
    external,
    // Cached code cannot use dynamic import.
    supported: { 'dynamic-import': false },
    plugins: [ownUrls],
    banner: { js: '(function (module, require) { "use strict";' },
    footer: { js: '})' },
    logLevel: 'warning',
  })
  const [head, tail] = readFileSync(launcher, 'utf8').split('\nconst main = ')
  if (head === undefined || tail === undefined) throw new Error(`${launcher} has changed`)
  writeFileSync(command, `${head}\n${loader(modules)}`)
  await runOnce(command, join(folder, 'data'))
  process.env['LOGLOOM_TEST_CLI'] = command
  return () => rmSync(folder, { recursive: true, force: true })
}

const ownUrls: Plugin = {
  name: 'own URLs',
  setup: building => {
    building.onLoad({ filter: /\/dist\/.*\.js$/ }, ({ path }) => {
      const url = JSON.stringify(pathToFileURL(path).href)
      return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', url) }
    })
  },
}

/** The first process to exit writes the code cache. */
const loader = (modules: string): string => `const { Script } = require('node:vm')
const modules = ${JSON.stringify(modules)}
const compiled = modules + '.compiled'
const isCompiled = fs.existsSync(compiled)
const script = new Script(fs.readFileSync(modules, 'utf8'), {
  filename: modules,
  ...(isCompiled ? { cachedData: fs.readFileSync(compiled) } : {}),
})
if (!isCompiled) process.once('exit', () => fs.writeFileSync(compiled, script.createCachedData()))
const own = { exports: {} }
script.runInThisContext()(own, require('node:module').createRequire(${JSON.stringify(main)}))
void own.exports.main(process.argv.slice(2))
`

/** Runs a broker until it is ready, to warm the code cache. */
async function runOnce(command: string, data: string): Promise<void> {
  const args = [command, 'start', '--data', data, '--port', '0']
  const broker = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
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
