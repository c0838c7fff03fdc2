// Detects a stale bundle in a checkout, where `tsc -b` alone updates the modules in dist/ but not their bundle. The
// compiler's build information has a hash of each source file, so bundle.mjs keeps a copy of it to compare with.
// The package has neither the information nor the copy.

'use strict'

const { existsSync, readFileSync } = require('node:fs')
const { join } = require('node:path')

const projects = ['wire', 'loglets', 'client', 'broker', 'broker/cli']
const inputs = [
  ...projects.map(project => `../dist/${project}/.tsbuildinfo`),
  '../client/package/node-bundler.mjs',
  'bundle.mjs',
].map(path => join(__dirname, path))
const copyPath = join(__dirname, '../dist/broker/bundle/inputs.tsbuildinfo')

/** @returns {Buffer} */
function readInputs() {
  return Buffer.concat(inputs.map(path => readFileSync(path)))
}

/** @returns {boolean} whether the modules or the build scripts have changed since the bundle was written */
function isBundleStale() {
  if (!inputs.every(existsSync)) return false
  return !existsSync(copyPath) || !readInputs().equals(readFileSync(copyPath))
}

module.exports = { copyPath, isBundleStale, readInputs }
