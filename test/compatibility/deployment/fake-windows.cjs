// Preloaded by windows.test.ts. Reports the platform as Windows, and fails the calls that fail there.

const childProcess = require('node:child_process')
const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')

// These choose their native addons by platform.
for (const name of ['lmdb', 'ws', '@node-rs/crc32']) require(name)
Object.defineProperty(process, 'platform', { value: 'win32' })

function deny(module, name, isDenied) {
  const original = module[name]
  module[name] = (...args) => {
    if (isDenied(...args)) throw Object.assign(new Error(`EPERM: ${name}`), { code: 'EPERM' })
    return original(...args)
  }
}

/** Windows syncs only what is open for writing, which a directory never is. */
const isReadOnly = fd => /^flags:\s*\d*0$/m.test(fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))
for (const name of ['fsync', 'fsyncSync', 'fdatasync']) deny(fs, name, isReadOnly)
deny(childProcess, 'spawn', program => program !== process.execPath)
syncBuiltinESMExports()
