// Detects a stale bundle in a checkout, where `tsc -b` alone updates the modules in dist/ but not their bundle. The
// compiler's build information has a hash of each source file, so the bundle keeps a copy of it to compare with. The
// package has neither of the two. bundle.mjs copies this file into the bundle.

'use strict'

const { existsSync, readFileSync } = require('node:fs')
const path = require('node:path')

const projects = ['wire', 'loglets', 'client', 'broker', 'broker/cli']
const inputs = [
  ...projects.map(project => `dist/${project}/.tsbuildinfo`),
  'scripts/bundle.mjs',
  'scripts/bundle-inputs.cjs',
  'scripts/node-bundler.mjs',
  'package.json',
]
const copyName = 'inputs.tsbuildinfo'

/** @param {string} bundle its directory @returns their bytes, or undefined outside a compiled checkout */
function readInputs(bundle) {
  const paths = inputs.map(file => path.join(bundle, '../../..', file))
  return paths.every(existsSync) ? Buffer.concat(paths.map(file => readFileSync(file))) : undefined
}

/** @param {string} bundle its directory @returns {boolean} whether the inputs have changed since it was written */
function isBundleStale(bundle) {
  const [current, copy] = [readInputs(bundle), path.join(bundle, copyName)]
  return current !== undefined && !(existsSync(copy) && current.equals(readFileSync(copy)))
}

module.exports = { copyName, isBundleStale, readInputs }
