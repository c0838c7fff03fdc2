#!/usr/bin/env sh
':' /*
# sh stops reading at `exec`; for Node this block is a comment. A shell starts Node because `env -S`, which could pass
# the heap flags, is missing on Alpine. The trap detects whether the command runs in the foreground: a script's `&`
# makes it ignore SIGINT, which cannot be detected from inside Node.
trap '_LOGLOOM_PARENT=$PPID; export _LOGLOOM_PARENT' INT
kill -INT $$
trap - INT
export UV_THREADPOOL_SIZE="${UV_THREADPOOL_SIZE:-64}"
export MALLOC_MMAP_THRESHOLD_="${MALLOC_MMAP_THRESHOLD_:-33554432}"
export MALLOC_TRIM_THRESHOLD_="${MALLOC_TRIM_THRESHOLD_:-67108864}"
exec node --initial-old-space-size=256 --max-semi-space-size=4 "$0" "$@"
*/
// The `logloom` launcher. It is CommonJS and imports only built-ins, so it runs before libuv's thread pool is first
// used.
//
// - UV_THREADPOOL_SIZE: four slow fsyncs would fill the default pool and stall all other file I/O. A log directory can
//   block three threads (a write, its fsync, and the fsync of a full file), so 64 serve 16 directories and the readers.
//   The pool cannot grow when a directory is added: libuv reads the size when the first job is queued. A module that
//   NODE_OPTIONS preloads queues one before this file runs, so the shell sets the size too.
// - MALLOC_*: glibc would return the buffers that each GC frees to the kernel, and fault them in again for the next
//   requests. These are the thresholds that it reaches by itself after it has freed one block of 32 MiB.
// - --initial-old-space-size: batches count as external memory, and with V8's small initial heap every 30 MB of them
//   triggered a major GC.
// - --max-semi-space-size: a minor GC copies all live young objects, such as those a large command just created. With
//   V8's default of 16 MB that paused all requests for 10 to 20 ms. More frequent, shorter GCs cost the same in total.
// - --no-allocation-site-pretenuring: after state loading, V8 would allocate the state store's objects in old space.
//   Those keep young objects alive, which made minor GCs take 10 to 20 ms instead of 1 ms.
// - --no-parallel-scavenge: with so small a young generation, waking the GC's helper threads costs more than they save,
//   about a tenth of the CPU time for small batches.

'use strict'

const fs = require('node:fs')
const path = require('node:path')
const url = require('node:url')

// An older Node may not even parse the modules, so `startBroker`'s check would come too late.
const [major, minor] = process.versions.node.split('.').map(Number)
if (major < 26 || (major === 26 && minor < 15)) {
  process.stderr.write(
    `logloom: Node ${process.versions.node} is too old; install Node 26.15 or newer\n`,
  )
  process.exit(1)
}

// SIGHUP reloads certificates and must not kill a broker that is still loading, so defer it until hangup.ts takes over.
if (process.argv[2] === 'start')
  process.on('SIGHUP', () => setTimeout(() => process.kill(process.pid, 'SIGHUP'), 100))

// Linux drops a signal to pid 1 that has no handler, so exit unless the command has installed its own.
if (process.pid === 1) {
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.on(signal, (_, number) => {
      if (process.listenerCount(signal) === 1)
        process.exit(process.argv[2] === 'start' ? 0 : 128 + number)
    })
  }
}

process.env.UV_THREADPOOL_SIZE ||= '64'
// With other flags than the default ones, V8 rejects the code cache of Node's own modules, which is a fifth of a short
// command's time. So only a broker gets the further flags. The heap has been sized by now, and keeps that size.
require('node:v8').setFlagsFromString(
  process.argv.includes('start')
    ? '--no-allocation-site-pretenuring --no-parallel-scavenge'
    : '--initial-old-space-size=0',
)
require('node:module').enableCompileCache()

const bundle = path.join(__dirname, '../../dist/broker/bundle')
const inputs = path.join(bundle, 'inputs.cjs')
// After `tsc -b` alone, only the modules have the current code.
const isCurrent = fs.existsSync(inputs) && !require(inputs).isBundleStale(bundle)
const main = path.join(bundle, isCurrent ? 'cli.js' : '../cli/main.js')
if (fs.existsSync(main)) {
  void import(url.pathToFileURL(main).href).then(({ main }) => main(process.argv.slice(2)))
} else {
  process.stderr.write(
    'logloom: not built yet (dist/ is missing); run `npm ci` or `npm run build`\n',
  )
  process.exitCode = 1
}
