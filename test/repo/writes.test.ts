// Records reach the log through one module, so that a new write path cannot miss a rule or a metric.

import { expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

/** The state declares and decodes the commands. */
const filesWith = (pattern: RegExp): readonly string[] =>
  sourceFiles('broker')
    .filter(file => !file.startsWith('broker/core/state/') && pattern.test(codeOf(file)))
    .sort()

it.each([/\btype: '(produce|publish)'/, /\.produced\(/])('only append.ts has %s', pattern => {
  expect(filesWith(pattern)).toEqual(['broker/service/write/append.ts'])
})

it('only the paths of write-rules.test.ts and the canary propose batches', () => {
  expect(filesWith(/\bproposeBatches\(/)).toEqual([
    'broker/broker.ts',
    'broker/core/api.ts',
    'broker/kafka/first-batches.ts',
    'broker/metrics/canary.ts',
    'broker/service/write/append.ts',
    'broker/service/write/produce.ts',
  ])
})

it('jobs do not import tables', () => {
  const jobs = [...sourceFiles('broker/applications/jobs'), ...sourceFiles('client/jobs')]
  expect(jobs).not.toEqual([])
  expect(jobs.filter(file => /from '[./]*\/tables?\//.test(codeOf(file)))).toEqual([])
})
