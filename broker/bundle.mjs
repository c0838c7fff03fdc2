// Writes dist/broker/bundle/, from which Node loads the package's entry points and the CLI (docs/design/package.md).
// Run by `npm run build`. With `--if-stale`, it keeps a bundle that has the compiler's latest output.

import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { copyPath, isBundleStale, readInputs } from './bundle-inputs.cjs'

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
const preamble = `if (require('../../../broker/bundle-inputs.cjs').isBundleStale())
  throw new Error('logloom: the bundle is older than the compiled modules; run \`npm run build\`')`

if (!process.argv.includes('--if-stale') || isBundleStale()) {
  const { bundleForNode } = await import('../client/package/node-bundler.mjs')
  const root = fileURLToPath(new URL('../', import.meta.url))
  const inputs = readInputs()
  await bundleForNode({ root, outdir: 'dist/broker/bundle', entryPoints, programs, preamble })
  writeFileSync(copyPath, inputs)
}
