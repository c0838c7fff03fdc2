// Writes dist/commonjs/, for loaders that cannot `require` an ES module, such as Jest's. Run by `npm run build`.
//
// Node, Bun and bundlers never load it: the `module-sync`, `bun` and `module` conditions give their `require` the ES
// modules, so a program that mixes `require` and `import` has one copy of each class. The declarations re-export those
// of the ES modules for the same reason.

import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const dist = fileURLToPath(new URL('../dist', import.meta.url))
const msgpackrLicense = readFileSync(`${dist}/../node_modules/msgpackr/LICENSE`, 'utf8')

// Jest's jsdom environment hides or replaces these globals. That of Jest 29 also lacks the two methods.
const banner = `/*! Contains a part of msgpackr:\n\n${msgpackrLicense}*/
'use strict'
const { TextDecoder, TextEncoder } = require('node:util')
const { setImmediate } = require('node:timers')
const Uint8Array = Object.getPrototypeOf(Buffer)
URL.canParse ??= require('node:url').URL.canParse
AbortSignal.prototype.throwIfAborted ??= function () { if (this.aborted) throw this.reason };`

/** That environment also resolves `ws` to its stub for browsers. */
const nodeWs = {
  name: 'node-ws',
  setup(bundler) {
    bundler.onResolve({ filter: /^ws$/ }, ({ path }) => ({ path, namespace: 'node-ws' }))
    bundler.onLoad({ filter: /^ws$/, namespace: 'node-ws' }, () => ({
      contents:
        "module.exports = require(require.resolve('ws/package.json').replace(/package.json$/, 'index.js'))",
    }))
  },
}

// The hooks share modules with the SDK, and only they need React. Without splitting, no `import()` remains.
await build({
  stdin: {
    contents:
      "exports.client = () => require('./index.js'); exports.react = () => require('./react/index.js')",
    resolveDir: `${dist}/client`,
  },
  outfile: `${dist}/commonjs/sdk.cjs`,
  bundle: true,
  format: 'cjs',
  platform: 'node',
  // Without `module`, so that `ws` stays a dependency.
  conditions: [],
  external: ['fzstd', 'react', 'ws/package.json'],
  plugins: [nodeWs],
  define: { 'import.meta.url': '__filename' },
  banner: { js: banner },
  target: 'node26',
  logLevel: 'warning',
})

writeEntryPoint('client', 'client', "require('./sdk.cjs').client()")
writeEntryPoint('react', 'client/react', "require('./sdk.cjs').react()")
// The broker has native addons, worker threads and ESM-only dependencies, so it needs Node's own loader.
const nodeModule = "require('node:vm').runInThisContext('process').getBuiltinModule('node:module')"
writeEntryPoint(
  'broker',
  'broker',
  `${nodeModule}.createRequire(__filename)('../broker/bundle/broker.js')`,
)

/** The exports are copied to plain properties, which `jest.spyOn` can replace. */
function writeEntryPoint(name, folder, expression) {
  writeFileSync(
    `${dist}/commonjs/${name}.cjs`,
    `'use strict'\nObject.defineProperty(exports, '__esModule', { value: true })\n` +
      `Object.assign(exports, ${expression})\n`,
  )
  writeFileSync(
    `${dist}/commonjs/${name}.d.cts`,
    `// @ts-ignore: "module": "node16" rejects this import of an ES module, but resolves it.\n` +
      `export * from '../${folder}/index.js'\n`,
  )
}
