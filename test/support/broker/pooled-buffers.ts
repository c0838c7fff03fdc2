// Makes a use of a pooled buffer after its release visible, whether or not another read takes the buffer in time.

import { onTestFinished, vi } from 'vitest'
import { type BufferLease, BufferPool } from '../../../loglets/cache/buffer-pool.ts'

export interface PoolUse {
  /** The bytes that were lent, in total and in buffers that had been lent before. */
  lentBytes: number
  reusedBytes: number
}

/** Until the test ends, all pools overwrite the buffers that are returned to them. */
export function overwriteReleasedBuffers(): PoolUse {
  const use = { lentBytes: 0, reusedBytes: 0 }
  const known = new WeakSet<ArrayBufferLike>()
  const lease = Reflect.get(BufferPool.prototype, 'lease')
  const spy = vi.spyOn(BufferPool.prototype, 'lease')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(function (this: BufferPool): BufferLease {
    const { allocate, release } = lease.call(this)
    const lent: Uint8Array[] = []
    return {
      allocate: bytes => {
        const view = allocate(bytes)
        // Small ones are slices of Node's own pool.
        if (Buffer.isBuffer(view)) return view
        lent.push(view)
        use.lentBytes += bytes
        if (known.has(view.buffer)) use.reusedBytes += bytes
        known.add(view.buffer)
        return view
      },
      release: () => {
        for (const view of lent.splice(0)) view.fill(0xdd)
        release()
      },
    }
  })
  return use
}
