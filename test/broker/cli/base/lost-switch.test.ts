// Whether a switch whose response was lost has opened segment 1 with the spec `new`.

import { expect, it } from 'vitest'
import { hasSwitchedTo } from '../../../../broker/cli/base/lost-switch.ts'
import type { LogSegment } from '../../../../client/index.ts'

it.each<[string, boolean, ...[index: number, spec: string, reason?: string][]]>([
  ['the chain has not changed', false, [0, 'new', 'operator']],
  ['it is the open segment', true, [1, 'new', 'operator']],
  ['the broker omits reasons', true, [1, 'new']],
  ['a failover came first', false, [1, 'new', 'takeover']],
  ['another switch came first', false, [1, 'other', 'operator'], [2, 'new', 'operator']],
  ['another switch has followed', true, [1, 'new', 'operator'], [2, 'other', 'operator']],
  ['its segment has been moved', true, [1, 'file', 'operator'], [2, 'new', 'takeover']],
  ['its segment has been trimmed', true, [2, 'new', 'takeover']],
])('if %s, the result is %s', (_, expected, ...rows) => {
  const segments = rows.map(([index, spec, reason]) => ({ index, spec, reason }) as LogSegment)
  expect(hasSwitchedTo(segments, { index: 1, spec: 'new' })).toBe(expected)
})
