// `npx vitest run PATH` runs any test file. `--project short` leaves out the long ones, and `npm test` adds
// `--mode quick` for the fastest of them.

import { devNull } from 'node:os'
import { fileURLToPath } from 'node:url'
import { configDefaults, defineConfig, type ViteUserConfig } from 'vitest/config'
import { nodeEnv, nodeFlags } from './broker/cli/start/node-flags.ts'
import { quickFiles } from './test/ci/results.ts'

const longTests = 'test/**/*.long.test.ts'
/** It needs the broker's heap flags and malloc settings: with Node's defaults, a GC pause is about twice as long. */
const eventLoopTest = 'test/chaos/event-loop/commands.long.test.ts'
/** Only detects hangs. Tests share the CPU, so one that takes 45 s alone can take several minutes on a slow machine. */
const longTimeoutMs = 600_000

/** Tests run on the TypeScript sources. The aliases mirror the Node conditions in package.json. */
export const short = {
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
    name: 'short',
    include: ['test/**/*.test.ts'],
    exclude: [...configDefaults.exclude, longTests],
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
} satisfies ViteUserConfig

const long = {
  ...short.test,
  testTimeout: longTimeoutMs,
  hookTimeout: longTimeoutMs,
  // Long tests start clusters, JVMs and browsers, so more would overload two cores.
  maxWorkers: 2,
  isolate: true,
  sequence: { groupOrder: 1 },
}

const projects: ViteUserConfig[] = [
  short,
  {
    ...short,
    test: {
      ...long,
      name: 'long',
      include: [longTests],
      exclude: [...configDefaults.exclude, eventLoopTest],
      // CI's runner does this once for all its processes.
      globalSetup:
        process.env['LOGLOOM_TEST_PREPARED'] === undefined
          ? ['test/support/broker/cli/one-file.ts', 'test/support/packages.ts']
          : [],
    },
  },
  {
    ...short,
    test: {
      ...long,
      name: 'pauses',
      include: [eventLoopTest],
      exclude: configDefaults.exclude,
      execArgv: [...nodeFlags],
      env: { ...short.test.env, ...nodeEnv },
      sequence: { groupOrder: 2 },
    },
  },
]

export default defineConfig(({ mode }) =>
  mode === 'quick'
    ? { ...short, test: { ...short.test, include: [...quickFiles()] } }
    : // The cache saves each process from transforming the sources again. `npm ci` deletes it.
      { test: { projects, fsModuleCache: true } },
)
