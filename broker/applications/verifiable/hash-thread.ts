// Runs hash-worker.ts in a thread, which starts with the first request and again after a failure.

import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { packageRoot } from '../../core/host/package-version.ts'
import { loaderFlags } from '../../core/host/plug-n-play.ts'
import type { HashRequest, HashResult } from './extend-tree.ts'

interface Pending {
  readonly resolve: (result: HashResult) => void
  readonly reject: (error: Error) => void
}

export type HashExecutor = Pick<HashThread, 'hash' | 'stop'>

export class HashThread {
  private worker: Worker | undefined
  /** The worker responds in order. */
  private readonly pending: Pending[] = []

  /** Copies the batches at once, so they may be views of the tail cache. */
  hash(request: HashRequest): Promise<HashResult> {
    this.worker ??= this.start()
    const items = request.items.map(item =>
      'gap' in item ? item : { offset: item.offset, batch: new Uint8Array(item.batch) },
    )
    const buffers = items.flatMap(item => ('gap' in item ? [] : item.batch.buffer))
    this.worker.postMessage({ ...request, items }, buffers)
    this.worker.ref()
    return new Promise((resolve, reject) => this.pending.push({ resolve, reject }))
  }

  /** Ends the thread, and rejects the pending requests. */
  stop(cause = new Error('the hashing thread was stopped')): void {
    void this.worker?.terminate()
    this.worker = undefined
    for (const { reject } of this.pending.splice(0)) reject(cause)
  }

  private start(): Worker {
    const file = join(packageRoot(), 'dist/broker/applications/verifiable/hash-worker.js')
    // Without the process's flags and NODE_OPTIONS, which may preload modules.
    const worker = new Worker(file, { execArgv: loaderFlags(), env: {} })
    const fail = (error: Error): void => {
      if (this.worker === worker) this.stop(error)
    }
    worker.on('message', (result: HashResult) => {
      if (this.worker !== worker) return
      this.pending.shift()?.resolve(result)
      if (this.pending.length === 0) worker.unref()
    })
    worker.on('error', fail)
    worker.on('exit', code => fail(new Error(`the hashing thread exited with code ${code}`)))
    return worker
  }
}
