// The guard's type checks fail for breaks that are planted in a copy of this build.
//
// Areas: scripts

import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rootDirectory } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { runGuard } from './guard.ts'

interface PlantedBreak {
  /** Relative to `dist/`. */
  readonly file: string
  readonly from: string
  readonly to: string
  readonly failure: RegExp
}

const typeBreaks: readonly PlantedBreak[] = [
  {
    file: 'client/client.d.ts',
    from: ' producer(',
    to: ' createProducer(',
    failure: /^samples: docs.*'producer' does not exist/s,
  },
  {
    file: 'client/client.d.ts',
    from: ' admin(',
    to: ' createAdmin(',
    failure: /^samples: examples.*'admin' does not exist/s,
  },
  {
    file: 'client/index.d.ts',
    from: 'export type { RowRange }',
    to: 'export type {}',
    failure: /^exports: logloom\/client RowRange/,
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

it('passes for this build, and fails for breaks of its types', async () => {
  const checkout = temporaryDirectory()
  for (const path of ['package.json', 'dist/broker', 'dist/client', 'dist/loglets', 'dist/wire'])
    cpSync(join(rootDirectory, path), join(checkout, path), { recursive: true })
  symlinkSync(join(rootDirectory, 'node_modules'), join(checkout, 'node_modules'))
  expect((await runGuard(checkout)).failed).toEqual([])
  for (const { file, from, to } of typeBreaks) {
    const path = join(checkout, 'dist', file)
    const text = readFileSync(path, 'utf8')
    expect(text).toContain(from)
    writeFileSync(path, text.replace(from, to))
  }
  const { failed } = await runGuard(checkout)
  for (const { failure } of typeBreaks)
    expect(failed).toContainEqual(expect.stringMatching(failure))
})
