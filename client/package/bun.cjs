// Bun's entry point for `logloom/client`. Bun installs a git URL without building it and reports success, so this
// explains the missing module. It is CommonJS because an ES module with a missing import never runs.

'use strict'

try {
  module.exports = require('../../dist/client/index.js')
} catch (error) {
  if (!['MODULE_NOT_FOUND', 'ERR_MODULE_NOT_FOUND'].includes(error.code)) throw error
  throw new Error(
    'logloom is not built: Bun does not build a package that it installs from a git URL. ' +
      'Install a tarball instead, as "Install" in README.md describes.',
    { cause: error },
  )
}
