// Writes dist/commonjs/, for loaders that cannot `require` an ES module, such as Jest's. Run by `npm run build`.
//
// Node, Bun and bundlers never load it: the `module-sync`, `bun` and `module` conditions give their `require` the ES
// modules, so a program that mixes `require` and `import` has one copy of each class. The declarations re-export those
// of the ES modules for the same reason.

import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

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

const virtualModules = {
  // The hooks share modules with the SDK, and only they need React.
  sdk: `exports.client = () => require(${JSON.stringify(`${dist}/client/index.js`)})
    exports.react = () => require(${JSON.stringify(`${dist}/client/react/index.js`)})`,
  // That environment also resolves `ws` to its stub for browsers.
  ws: "module.exports = require(require.resolve('ws/package.json').replace(/package.json$/, 'index.js'))",
  // The import of an external module would move to the top of the bundle, and load it for each user.
  react: "module.exports = require('react')",
  fzstd: "module.exports = require('fzstd')",
}

await build({
  input: 'sdk',
  platform: 'node',
  tsconfig: false,
  // Without `module`, so that `ws` stays a dependency.
  resolve: { conditionNames: ['node', 'import'] },
  external: (id, importer) => importer === `\0${id}.cjs`,
  plugins: [
    {
      name: 'virtual-modules',
      resolveId: id => (Object.hasOwn(virtualModules, id) ? `\0${id}.cjs` : undefined),
      load: id => virtualModules[/^\0(\w+)\.cjs$/.exec(id)?.[1]],
    },
  ],
  transform: { define: { 'import.meta.url': '__filename' } },
  checks: { moduleLevelDirective: false, ineffectiveDynamicImport: false, pluginTimings: false },
  output: {
    file: `${dist}/commonjs/sdk.cjs`,
    format: 'cjs',
    // Jest supports `import()` only with a flag.
    codeSplitting: false,
    dynamicImportInCjs: false,
    keepNames: true,
    comments: { jsdoc: false },
    postBanner: banner,
  },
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
