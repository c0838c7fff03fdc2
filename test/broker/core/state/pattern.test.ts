// Limits of subscription patterns: long lists of names pass, and patterns that are slow to match or compile do not.

import { expect, it } from 'vitest'
import { checkPattern, matchesPattern } from '../../../../broker/core/state/groups/pattern.ts'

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
  ['case-insensitive ranges', `(?i)${'[a-zà-ÿ]'.repeat(200)}`, 'A'.repeat(200)],
  ['an anchored Unicode class', String.raw`^a[\p{L}\p{N}._-]{1,248}$`, 'abc'],
  ['a quoted range', String.raw`(?i)a(\Q${'[B-\u{1E942}]'.repeat(10)}\E)?`, 'a'],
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
  ['patternExpandedMax', '.{0,1000}'.repeat(280)],
  ['patternExpandedMax', `(?:${'.'.repeat(250)})(?i)\\Q\\E{1000}`],
  ['patternFoldedMax', `(?i)${'[B-\u{1E942}]'.repeat(1000)}`],
  ['patternFoldedMax', `(?si:${String.raw`[^\102-\x{1E942}]`.repeat(10)})`],
  ['patternFoldedMax', `(?i)[]${String.raw`[:alpha:]\]-\x{FFFF}`.repeat(20)}]`],
  ['patternUnicodeClassesMax', String.raw`\pL|`.repeat(300)],
  ['patternUnicodeClassesMax', `[${String.raw`\P{Greek}`.repeat(300)}]`],
  [
    'patternOnePassMax',
    `^${Array.from({ length: 480 }, (_, i) => `${String.fromCodePoint(0x4e00 + 2 * i)}?`).join('')}$`,
  ],
  ['patternLengthMax', 'a'.repeat(8193)],
])('rejects a pattern beyond %s (%#)', (limit, pattern) => {
  expect(() => checkPattern(pattern)).toThrow(limit)
})
