// Writes dist/broker/bundle/, from which Node loads the package's entry points and the CLI (docs/internals/design/package.md).
// Run by `npm run build`. It keeps a bundle that has the compiler's latest output.

import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { copyName, isBundleStale, readInputs } from './bundle-inputs.cjs'

const programs = {
  broker: './dist/broker/index.js',
  client: './dist/client/index.js',
  cli: './dist/broker/cli/main.js',
}
const entryPoints = {
  ...programs,
  conformance: './dist/loglets/conformance/index.js',
  loglets: './dist/loglets/index.js',
  react: './dist/client/react/index.js',
}
// Only a checkout is checked, so that importing an installed package reads no files. Deno may install it outside
// node_modules. An application that bundles these files again has another `__dirname`, or none.
const check = `const dir = typeof __dirname === 'string' ? __dirname.replaceAll('\\\\', '/') : ''
const isCheckout = dir.endsWith('/dist/broker/bundle') && !dir.includes('/node_modules/') && !('Deno' in globalThis)
if (isCheckout && require('./inputs.cjs').isBundleStale(__dirname))
  throw new Error('logloom: the bundle is older than the compiled modules; run \`npm run build\`')\n`

const root = fileURLToPath(new URL('../', import.meta.url))
const dir = join(root, 'dist/broker/bundle')

if (isBundleStale(dir)) {
  const { bundleForNode } = await import('./node-bundler.mjs')
  const inputs = readInputs(dir)
  await bundleForNode({ root, dir, entryPoints, programs, preamble: "import './check.cjs'\n" })
  writeFileSync(join(dir, 'check.cjs'), check)
  copyFileSync(join(root, 'scripts/bundle-inputs.cjs'), join(dir, 'inputs.cjs'))
  writeFileSync(join(dir, copyName), inputs)
}
