// Preloaded into a broker. Before each call that changes a file, it writes a byte to descriptor 3, and waits for one on
// stdin.

const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')
const { isMainThread } = require('node:worker_threads')

const { readSync, writeSync } = fs
const calls = 'open write writev writeFile rename link unlink rm mkdir ftruncate fsync fdatasync'

function wrap(owner, name) {
  const original = owner[name]
  if (original === undefined) return
  owner[name] = (...args) => {
    const isRead = name.startsWith('open') && [undefined, 'r', 0].includes(args[1])
    if (!isRead) {
      writeSync(3, '.')
      readSync(0, Buffer.alloc(1))
    }
    return original(...args)
  }
}

if (isMainThread) {
  for (const name of calls.split(' ')) {
    wrap(fs, name)
    wrap(fs, `${name}Sync`)
    wrap(fs.promises, name)
  }
  syncBuiltinESMExports()
}
