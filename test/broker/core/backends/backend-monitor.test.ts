// When and how health reports an unresponsive storage backend.

import { describe, expect, it } from 'vitest'
import { BackendMonitor } from '../../../../broker/core/backends/backend-monitor.ts'

describe('a storage backend', () => {
  let now = 0
  const monitor = (): BackendMonitor => new BackendMonitor('etcd at e1:2379', { now: () => now })
  const texts = (of: BackendMonitor): readonly string[] => of.findings().map(({ text }) => text)

  it('is reported after two seconds without a response, until it responds', async () => {
    const backend = monitor()
    let respond = (): void => {}
    const pending = backend.watch(
      new Promise<void>(resolve => {
        respond = resolve
      }),
      () => true,
    )
    now += 1900
    expect(texts(backend)).toEqual([])
    now += 200
    expect(texts(backend)).toEqual([expect.stringMatching(/^restart etcd at e1:2379.* 2 s$/)])
    respond()
    await pending
    expect(texts(backend)).toEqual([])
  })

  it('is reported with its last error, but not for an ordinary error response', async () => {
    const backend = monitor()
    const fail = (message: string): Promise<void> =>
      backend.watch(Promise.reject(new Error(message)), error => String(error).includes('down'))
    await expect(fail('down: refused')).rejects.toThrow()
    now += 5000
    await expect(fail('down: still refused')).rejects.toThrow()
    expect(texts(backend)).toEqual([expect.stringContaining('5 s (down: still refused)')])
    await expect(fail('no such key')).rejects.toThrow()
    now += 5000
    expect(texts(backend)).toEqual([])
  })

  it('is no longer reported once the log stops using it, even if it was down', () => {
    const backend = monitor()
    backend.recordFailure('away')
    now += 5000
    expect(texts(backend)).toHaveLength(1)
    backend.stop()
    expect(texts(backend)).toEqual([])
    expect(backend.unresponsiveMs).toBe(0)
  })
})
