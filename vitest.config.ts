import { fileURLToPath } from 'node:url'
import { configDefaults, defineConfig } from 'vitest/config'

// Tests run on the TypeScript sources. The `#platform` alias mirrors the Node condition in package.json.
export default defineConfig({
  resolve: {
    alias: {
      '#platform': fileURLToPath(new URL('./wire/transport/platform.node.ts', import.meta.url)),
    },
  },
  test: {
    include: ['test/**/*.test.ts'],
    // Slow tests (load, chaos, fuzzing, browsers) run with `npm run test:all`.
    exclude: [...configDefaults.exclude, 'test/**/*.long.test.ts'],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    pool: 'forks',
    // Three even on two cores, because many tests wait for timers and disks.
    maxWorkers: 3,
    // Test files share processes to avoid reloading the broker for each. Helper modules are therefore loaded only once
    // and must not register hooks at import time.
    isolate: false,
    // Without a key, the AWS SDK would ask the machine's metadata service for one. Child processes inherit this.
    env: { AWS_EC2_METADATA_DISABLED: 'true' },
    setupFiles: ['test/after-each-file.ts'],
  },
})
