// A worker thread for scattered reads from the page cache. Node has no call that reads several file ranges, and each
// `fs.read` costs about ten times the CPU of its system call, for the handoff to the thread pool and back. The worker
// takes all ranges in one message and reads them synchronously, so the event loop never waits for the disk.
//
// It is only a fast path. It stops at an error, at the end of the file, or when its reads turn out to wait for the
// device, where concurrent reads are faster. The caller reads the remaining ranges, and gets any error from those.

import { Worker } from 'node:worker_threads'
import { nodeClock } from './node-clock.ts'
import type { FileRange } from './ports.ts'
import { type CancelTimer, runAfter } from './timers.ts'

export interface PartialRead {
  /** Has room for all ranges, back to back. */
  readonly buffer: ArrayBuffer
  /** How many ranges, from the first, were read completely. */
  readonly count: number
}

/** If the worker has not responded for this long, it is waiting for a disk and gets no more requests. */
const stallMs = 100
/** After this long, the requests behind the one that it waits for are withdrawn, since they may be for other disks. */
const withdrawMs = 1000

// Inline, so that it needs no file path, which differs between the source, the build and a bundle. A read is slow if it
// takes more than 50 µs plus 1 µs per KB. Some are tolerated: the thread can be preempted, and the kernel reads ahead.
const source = `
const { readSync } = require('node:fs')
const { parentPort } = require('node:worker_threads')
parentPort.on('message', ({ fd, ranges, bytes }) => {
  const target = Buffer.allocUnsafeSlow(bytes)
  let count = 0
  let offset = 0
  let slowReads = 0
  let start = performance.now()
  try {
    for (; 2 * count < ranges.length && slowReads < 2 + count / 16; count++) {
      const length = ranges[2 * count + 1]
      if (readSync(fd, target, offset, length, ranges[2 * count]) < length) break
      offset += length
      const end = performance.now()
      if (end - start > 0.05 + length / 1e6) slowReads++
      start = end
    }
  } catch {
    // The caller repeats this read and reports its error.
  }
  parentPort.postMessage({ buffer: target.buffer, count }, [target.buffer])
})`

/** The thread starts on first use, and keeps the process alive only while it has requests. */
export class ReadWorker {
  private worker: Worker | undefined
  private hasFailed = false
  /** Responses arrive in request order. */
  private readonly pending: ((read: PartialRead | undefined) => void)[] = []
  private lastProgressMs = 0
  private cancelWithdrawal: CancelTimer | undefined

  /** `bytes` is the total length. Undefined if the worker is unavailable. `fd` must stay open until this resolves. */
  async read(
    fd: number,
    ranges: readonly FileRange[],
    bytes: number,
  ): Promise<PartialRead | undefined> {
    const worker = this.started()
    if (worker === undefined) return undefined
    if (this.pending.length === 0) this.lastProgressMs = nodeClock.now()
    else if (nodeClock.now() - this.lastProgressMs > stallMs) return undefined
    const packed = new Float64Array(2 * ranges.length)
    ranges.forEach(({ at, length }, i) => {
      packed[2 * i] = at
      packed[2 * i + 1] = length
    })
    worker.postMessage({ fd, ranges: packed, bytes }, [])
    worker.ref()
    if (this.pending.length > 0) this.scheduleWithdrawal()
    return new Promise(resolve => this.pending.push(resolve))
  }

  /** The worker still serves a withdrawn request. Its result is dropped, so its descriptor may be closed by then. */
  private scheduleWithdrawal(): void {
    const check = (): void => {
      this.cancelWithdrawal = undefined
      if (this.pending.length <= 1) return
      if (nodeClock.now() - this.lastProgressMs < withdrawMs) this.scheduleWithdrawal()
      else for (const resolve of this.pending.slice(1)) resolve(undefined)
    }
    this.cancelWithdrawal ??= runAfter(nodeClock, withdrawMs, check, { unref: true })
  }

  private started(): Worker | undefined {
    if (this.worker !== undefined || this.hasFailed) return this.worker
    try {
      // Without the process's flags and NODE_OPTIONS, which may preload modules.
      const worker = new Worker(source, { eval: true, execArgv: [], env: {} })
      worker.on('message', (read: PartialRead) => {
        this.lastProgressMs = nodeClock.now()
        this.pending.shift()?.(read)
        if (this.pending.length === 0) worker.unref()
      })
      worker.on('error', error => this.fail(error))
      // An embedding application can terminate the thread, which is not an error.
      worker.on('exit', code => this.fail(`it exited with code ${code}`))
      this.worker = worker
    } catch (error) {
      this.fail(error)
    }
    return this.worker
  }

  private fail(error: unknown): void {
    if (this.hasFailed) return
    process.emitWarning(
      `the read worker failed, so scattered reads will use more CPU: ${String(error)}`,
    )
    this.hasFailed = true
    this.worker = undefined
    for (const resolve of this.pending.splice(0)) resolve(undefined)
  }
}
