// Limits of subscription patterns: long lists of names pass, and patterns that are slow to match or compile do not.

import { expect, it } from 'vitest'
import { checkPattern, matchesPattern } from '../../../../broker/state/groups/pattern.ts'

const names = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${(i * 7919).toString(36)}-billing-events-eu-west`)

it.each([
  ['250 names', names(250).join('|'), names(250)[249]],
  [
    '60 prefixes, as librdkafka joins them',
    names(60)
      .map(name => `(^${name}.*)`)
      .join('|'),
    `${names(60)[59]}-2`,
  ],
  [
    '40 names with counted repetitions',
    names(40)
      .map(name => `${name}-\\d{4}`)
      .join('|'),
    `${names(40)[39]}-2026`,
  ],
])('accepts %s', (_, pattern, topic = '') => {
  checkPattern(pattern)
  expect(matchesPattern(pattern, topic)).toBe(true)
  expect(matchesPattern(pattern, `x${topic}`)).toBe(false)
})

it.each([
  ['patternStepsMax', '(a?){999}b'],
  [
    'patternStepsMax',
    names(100)
      .map(name => `.*${name}.*`)
      .join('|'),
  ],
  ['patternProgramMax', `(${'ab'.repeat(20)}){999}`],
  ['patternExpandedMax', `(${'ab'.repeat(2000)}){999}`],
  ['patternExpandedMax', 'a{999}b{999}'.repeat(600)],
  ['patternLengthMax', 'a'.repeat(8193)],
])('rejects a pattern beyond %s (%#)', (limit, pattern) => {
  expect(() => checkPattern(pattern)).toThrow(limit)
})
