// `broker.read` may return views of the tail cache that the next await invalidates. Other code uses read-range.ts.

import { expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

it('calls broker.read only to fetch and to subscribe', () => {
  const callers = sourceFiles('broker').filter(file =>
    /\b(broker|view)\s*\.read\(/.test(codeOf(file)),
  )
  expect(callers.sort()).toEqual([
    'broker/service/read/fetch.ts',
    'broker/service/read/filter/filter-scan.ts',
    'broker/service/read/filter/tail-dispatcher.ts',
    'broker/service/read/shared-reads.ts',
  ])
})
