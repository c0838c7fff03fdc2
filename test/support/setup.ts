// Runs before each test file.

import { configureGlobal } from 'fast-check'
import { afterAll, vi } from 'vitest'
import { testSeed } from './seed.ts'

configureGlobal({ seed: testSeed })

// Test files share processes (vitest.config.ts), so restore whatever a file has stubbed.
afterAll(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
  vi.useRealTimers()
})
