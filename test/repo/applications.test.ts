// Code inside apply is deterministic, and the core names no application (docs/internals/design/applications.md).
// The exceptions are exact: one that is no longer needed fails too.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { settingsTable } from '../../broker/applications/settings.ts'
import { coreSettings } from '../../broker/core/config/settings-table.ts'
import { codeOf, importsOf, rootDirectory, sourceFiles } from './sources.ts'

/** The core files that name an application, with the reason. */
const nameExceptions: Readonly<Record<string, string>> = {
  'broker/core/engine/checkpoints/log-trimmer.ts':
    'a hint names the command that drops the hashes of a verifiable topic',
  'broker/gateway/http/http-error.ts': 'it maps the error codes of the wire protocol to statuses',
  'broker/core/host/finding-codes.ts': 'one table has the runbooks of all findings',
  'broker/core/security/grant.ts': 'the format of tokens has grants for the rows of tables',
  'broker/core/security/scope.ts': 'the same',
  'broker/core/snapshot/rows.ts':
    'an archive is checked without a broker, and SQL columns have their own limit',
}

it('an application uses only deterministic code inside apply', () => {
  const deterministic = /^wire\/|\/(state|batches)\/|\/(ip-range|knob)\.ts$/
  const inside = importsOf('broker/applications').filter(
    ({ file, isOurs }) => isOurs && file.includes('/state/'),
  )
  expect(inside).not.toEqual([])
  expect(inside.filter(({ target }) => !deterministic.test(target))).toEqual([])
})

describe('the core', () => {
  // The others assemble the product, or are its clients.
  const core = sourceFiles('broker').filter(
    file => !/^broker\/(applications\/|start\/|cli\/|console\/|broker\.ts|index\.ts)/.test(file),
  )
  const naming = (pattern: RegExp): string[] => core.filter(file => pattern.test(codeOf(file)))

  it('names neither streams nor jobs', () => {
    // Sockets, subscriptions and RPC have streams of their own.
    const streams =
      /wire\/streams|logloom\.stream|[sS]tream(Topic|Name|Keys|State|ByName|sLevel)|broker\.streams/
    expect(naming(streams)).toEqual([])
    // These call a background task a job, and are public: a metric and a log field.
    const publicNames = /background_job_failures|job: task/g
    const textOf = (file: string): string => readFileSync(join(rootDirectory, file), 'utf8')
    expect(core.filter(file => /job/i.test(textOf(file).replace(publicNames, '')))).toEqual([
      // One table has the changed rules of all state machines.
      'broker/core/state/apply-flags.ts',
    ])
  })

  it('names no other application, apart from the exceptions', () => {
    const others =
      /wire\/(tables|sql|verifiable|leases)\b|splitRowName|verifiable|znode|logloom\.(table|sql)/i
    expect(naming(others)).toEqual(Object.keys(nameExceptions).sort())
  })

  it('reads no setting of an application', () => {
    const declared = Object.keys(settingsTable).filter(name => !(name in coreSettings))
    expect(declared).toContain('jobsBytesMax')
    expect(naming(new RegExp(`(?<!/)\\b(${declared.join('|')})\\b`))).toEqual([
      // One of Confluent's Protobuf messages has a field named `sql`.
      'broker/core/schemas/worker/proto-builtins.ts',
    ])
  })
})
