import { expect, it } from 'vitest'
import { UploadTimeout } from '../../loglets/upload-timeout.ts'

it('doubles until a slow upload completes, and returns to its minimum on a fast link', () => {
  const timeout = new UploadTimeout(3000)
  const expired: number[] = []
  for (let attempt = 0; attempt < 10; attempt++) {
    const ms = timeout.msFor(1e6)
    if (ms < 20_000) expired.push(ms)
    timeout.observe(1e6, Math.min(ms, 20_000))
    timeout.observe(100, 1)
  }
  expect(expired).toEqual([3000, 6000, 12_000])
  expect(timeout.msFor(100)).toBe(3000)
  for (let i = 0; i < 20; i++) timeout.observe(1e6, 10)
  expect(timeout.msFor(1e6)).toBe(3000)
})
