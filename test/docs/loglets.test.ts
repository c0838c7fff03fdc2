// docs/internals/loglets.md works as described: its sample passes the conformance suite, and a broker accepts a custom
// provider.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transform } from 'esbuild'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../broker/index.ts'
import { connect } from '../../client/index.ts'
import type { LogletProvider } from '../../loglets/index.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { rootDirectory } from '../repo/sources.ts'

it('the sample loglet passes the conformance suite', async () => {
  const page = readFileSync(join(rootDirectory, 'docs/internals/loglets.md'), 'utf8')
  const { code } = await transform(/```ts\n([^]*?)```/.exec(page)?.[1] ?? '', { loader: 'ts' })
  // From the package root, `logloom/loglets` resolves to dist/ through the package's exports.
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['--input-type=module', '--test-reporter=tap'],
    {
      cwd: rootDirectory,
      input: code,
      encoding: 'utf8',
    },
  )
  expect(status, stdout + stderr).toBe(0)
  expect(stdout).toMatch(/^# pass [1-9]\d*$/m)
})

it('an embedded broker switches its log to a custom kind', async () => {
  const memory = new MemoryLogletProvider()
  const provider: LogletProvider = {
    kind: 'custom',
    scope: 'process',
    volatile: true,
    validate: params => memory.validate(params),
    create: (id, params) => memory.create(id, params),
    open: (id, params) => memory.open(id, params),
    remove: id => memory.remove(id),
  }
  const broker = await startBroker({
    loglet: 'memory',
    port: 0,
    engines: { loglets: [provider], registers: [] },
  })
  onTestFinished(() => broker.close())
  const client = await connect(broker.url)
  onTestFinished(() => client.close())

  await client.admin().switchLog('custom')
  const before = memory.bytesUsed
  await client.producer().send('orders', { value: 'x'.repeat(10_000) })
  expect(memory.bytesUsed - before).toBeGreaterThan(10_000)
})
