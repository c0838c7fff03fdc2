import { join } from 'node:path'
import { defineConfig } from 'vitest/config'
import { plantedBug } from './test/simulation/mutations/bugs.ts'
import { mutate, root } from './test/simulation/mutations/plant.ts'
import { short } from './vitest.config.ts'

const bug = plantedBug(process.env['LOGLOOM_TEST_BUG'] ?? '')

// Runs tests with one planted bug, for test/simulation/mutations/run-test.ts.
export default defineConfig({
  ...short,
  // The cache is keyed by the file on disk, so it would return the module without the bug.
  test: { ...short.test, fsModuleCache: false },
  plugins: [
    { name: 'plant', load: path => (path === join(root, bug.file) ? mutate(bug) : undefined) },
  ],
})
