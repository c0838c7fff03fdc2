import { expect, it, onTestFinished, vi } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'

it.each([
  [0, 64],
  [2 ** 44, 64],
  [2048, 64],
  [512, 16],
  [64, 8],
])('with a memory limit of %d MiB, the default tail cache has %d MiB', (limit, size) => {
  const spy = vi.spyOn(process, 'constrainedMemory').mockReturnValue(limit * 2 ** 20)
  onTestFinished(() => spy.mockRestore())
  const expected = { tailCacheBytes: size << 20, logCleanerDedupeBufferSize: size << 21 }
  expect(resolveSettings({})).toMatchObject(expected)
  expect(resolveSettings({ flags: { tailCacheBytes: '64MiB' } }).tailCacheBytes).toBe(64 << 20)
})
