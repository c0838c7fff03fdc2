// Runs sort-worker.ts in a thread. The thread does no I/O of its own: it requests each call from this one, so that the
// calls are paced and monitored like all others on the disk. Buffers are transferred, not copied.

import { once } from 'node:events'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import type { SortOutcome, SortRequest } from '../../../../loglets/file/sorted/sort-file.ts'
import type { DiskFile, FileRange } from '../../../../loglets/ports/ports.ts'
import { readRanges } from '../../../../loglets/ports/read-ranges.ts'
import { packageRoot } from '../../host/package-version.ts'
import { loaderFlags } from '../../host/plug-n-play.ts'

export type FileCall =
  | { readonly method: 'size' | 'datasync' }
  | { readonly method: 'read'; readonly ranges: readonly FileRange[] }
  | { readonly method: 'write'; readonly buffers: readonly Uint8Array[]; readonly at: number }

/** The worker sends one at a time, and waits for the result of a call. */
export type WorkerMessage =
  (FileCall & { readonly file: 'source' | 'target' }) | { readonly outcome: SortOutcome }

export class SortThread {
  private running: { readonly worker: Worker; readonly exit: AbortSignal } | undefined

  /** One call at a time. After an error, no call on the files is pending, and the thread has been stopped. */
  async sort(
    source: DiskFile,
    target: DiskFile,
    request: SortRequest,
    signal: AbortSignal,
  ): Promise<SortOutcome> {
    if (this.running?.exit.aborted !== false) this.running = startWorker()
    const { worker, exit } = this.running
    const ended = AbortSignal.any([signal, exit])
    try {
      for (let next: unknown = request; ; ) {
        const [value, transfer] = next instanceof Uint8Array ? toTransfer(next) : [next, []]
        worker.postMessage(value, transfer)
        const [message] = (await once(worker, 'message', { signal: ended })) as [WorkerMessage]
        if ('outcome' in message) return message.outcome
        next = await serve(message.file === 'source' ? source : target, message)
      }
    } catch (error) {
      this.stop()
      throw ended.aborted ? ended.reason : error
    }
  }

  /** Frees the thread's memory. The next sort starts another. */
  stop(): void {
    void this.running?.worker.terminate()
    this.running = undefined
  }
}

function startWorker(): { readonly worker: Worker; readonly exit: AbortSignal } {
  const file = join(packageRoot(), 'dist/broker/core/maintenance/sorting/sort-worker.js')
  // Without the process's flags and NODE_OPTIONS, which may preload modules.
  const worker = new Worker(file, { execArgv: loaderFlags(), env: {} })
  const exit = new AbortController()
  worker.on('error', error => exit.abort(error))
  worker.on('exit', code => exit.abort(new Error(`the sorting thread exited with code ${code}`)))
  return { worker, exit: exit.signal }
}

function serve(file: DiskFile, call: FileCall): Promise<unknown> {
  if (call.method === 'read') return readRanges(file, call.ranges)
  if (call.method === 'write') return file.write(call.buffers, call.at)
  return call.method === 'size' ? file.size() : file.datasync()
}

/** A small buffer may be part of a pool, so it is copied. */
function toTransfer(bytes: Uint8Array): [Uint8Array, ArrayBuffer[]] {
  const own = bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)
  return [own, [own.buffer as ArrayBuffer]]
}
