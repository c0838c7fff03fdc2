// The guard fails for breaks that are planted in a copy of this build. That also shows that the release's tests use the
// SDK, the broker and the CLI of the checkout under test.
//
// Areas: scripts

import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { lastRelease } from '../releases.ts'
import { type GuardOptions, runGuard } from './guard.ts'

interface PlantedBreak {
  /** Relative to `dist/`. */
  readonly file: string
  readonly from: string
  readonly to: string
  readonly failure: RegExp
}

const behaviorBreaks: readonly PlantedBreak[] = [
  {
    file: 'client/cloud-event.js',
    from: "specversion: '1.0'",
    to: "specversion: '7.7'",
    failure: /: test\/(integration\/)?client\/cloud-event/,
  },
  {
    file: 'broker/gateway/http/http-error.js',
    from: 'IDEMPOTENCY_KEY_REUSED: 422',
    to: 'IDEMPOTENCY_KEY_REUSED: 418',
    failure: /: test\/(integration\/)?broker\/gateway\/.*418/s,
  },
  {
    file: 'broker/cli/base/exit-codes.js',
    from: 'usage: 2',
    to: 'usage: 77',
    failure: /: test\/(integration\/)?broker\/cli\/.*77/s,
  },
]

const typeBreaks: readonly PlantedBreak[] = [
  {
    file: 'client/client.d.ts',
    from: ' producer(',
    to: ' createProducer(',
    failure: /: samples: docs.*'producer' does not exist/s,
  },
  {
    file: 'client/client.d.ts',
    from: ' admin(',
    to: ' createAdmin(',
    failure: /: samples: examples.*'admin' does not exist/s,
  },
  {
    file: 'client/index.d.ts',
    from: 'export type { RowRange }',
    to: 'export type {}',
    failure: /: exports: logloom\/client RowRange/,
  },
  {
    file: 'client/admin/admin.d.ts',
    from: 'deleteTopic(topic: TopicOrName',
    to: 'deleteTopic(topic: string',
    failure: /Admin\s+deleteTopic is not assignable/,
  },
  {
    file: 'client/transaction.d.ts',
    from: 'commit(consumed: object',
    to: 'commit(consumed: object, options?: object',
    failure: /Transaction\s+commit is no longer an array callback/,
  },
  {
    file: 'client/transaction.d.ts',
    from: 'readonly transactionalId?:',
    to: 'readonly id: string; readonly transactionalId?:',
    failure: /TransactionOptions\s+id is new and required/,
  },
]

function copyBuild(): string {
  const checkout = temporaryDirectory()
  const paths = `package.json dist/broker dist/client dist/loglets dist/wire broker/cli/logloom.cjs
    scripts/bundle.mjs scripts/bundle-inputs.cjs scripts/node-bundler.mjs
    broker/cli/start/node-flags.ts test/support/broker/cli/one-file.ts test/support/temp-directory.ts`
  for (const path of paths.split(/\s+/)) {
    cpSync(join(rootDirectory, path), join(checkout, path), { recursive: true })
  }
  symlinkSync(join(rootDirectory, 'node_modules'), join(checkout, 'node_modules'))
  return checkout
}

const match = /client\/cloud-event|gateway\/idempotency-key|cli\/admin\/connection/

it.each([
  ['behavior', ['tests'], behaviorBreaks],
  ['types', ['exports', 'samples'], typeBreaks],
] as const)('passes for this build, and fails for breaks of its %s', async (_, parts, breaks) => {
  const checkout = copyBuild()
  const options: GuardOptions = { releases: [lastRelease], parts, checkout, match }
  expect((await runGuard(options)).failed).toEqual([])
  for (const { file, from, to } of breaks) {
    const path = join(checkout, 'dist', file)
    const text = readFileSync(path, 'utf8')
    expect(text).toContain(from)
    writeFileSync(path, text.replace(from, to))
  }
  execFileSync(process.execPath, [join(checkout, 'scripts/bundle.mjs')])
  const { failed } = await runGuard(options)
  for (const { failure } of breaks) expect(failed).toContainEqual(expect.stringMatching(failure))
})
