import { devNull } from 'node:os'
import { fileURLToPath } from 'node:url'
import { configDefaults, defineConfig } from 'vitest/config'

// Tests run on the TypeScript sources. The aliases mirror the Node conditions in package.json.
export default defineConfig({
  resolve: {
    alias: {
      '#hints': fileURLToPath(new URL('./wire/hints/all-hints.ts', import.meta.url)),
      '#queue-member': fileURLToPath(new URL('./client/queue/load-member.ts', import.meta.url)),
      '#kafka-parser': fileURLToPath(
        new URL('./client/reader/kafka-batch-parser.ts', import.meta.url),
      ),
      '#platform': fileURLToPath(new URL('./wire/transport/platform.node.ts', import.meta.url)),
      '#socket': fileURLToPath(new URL('./wire/transport/socket.node.ts', import.meta.url)),
    },
  },
  test: {
    include: ['test/**/*.test.ts'],
    // Slow tests (load, chaos, fuzzing, browsers) run with `npm run test:all`.
    exclude: [...configDefaults.exclude, 'test/**/*.long.test.ts'],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // As in test/support/until.ts. The default of one second is too short for a loaded machine.
    expect: { poll: { timeout: 50_000 } },
    pool: 'forks',
    // Three even on two cores, because many tests wait for timers and disks.
    maxWorkers: 3,
    // Test files share processes to avoid reloading the broker for each. Helper modules are therefore loaded only once
    // and must not register hooks at import time.
    isolate: false,
    // Hides the machine's AWS identity, so that a test without a key cannot reach a metadata service, STS or SSO. Child
    // processes inherit this.
    env: {
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_CONTAINER_CREDENTIALS_FULL_URI: '',
      AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: '',
      AWS_WEB_IDENTITY_TOKEN_FILE: '',
      AWS_PROFILE: '',
      AWS_CONFIG_FILE: devNull,
      AWS_SHARED_CREDENTIALS_FILE: devNull,
      AWS_ACCESS_KEY_ID: '',
      AWS_SESSION_TOKEN: '',
      // With this variable, Node parses all root certificates at each start, which triples its CPU time. Only npm needs
      // the machine's extra certificates (test/support/packages.ts).
      NODE_EXTRA_CA_CERTS: '',
      REGISTRY_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '',
    },
    globalSetup: ['test/support/fresh-bundle.ts'],
    // Node loads these itself, as it does from node_modules.
    server: { deps: { external: [/\/dist\/(broker\/bundle|test\/simulation)\//] } },
    setupFiles: ['test/support/setup.ts'],
  },
})
