// The hint of `logloom produce` for lines that look like CSV.

import { expect, it } from 'vitest'
import { CsvDetector } from '../../../../broker/cli/produce/csv-detector.ts'

function warningsFor(text: string, keyDelimiter: string | undefined): string[] {
  const warnings: string[] = []
  const detector = new CsvDetector(keyDelimiter, warning => warnings.push(warning))
  text.split('\n').forEach((line, i) => detector.add(Buffer.from(line), i + 1))
  detector.end()
  return warnings
}

it.each([
  ['id,name\n1,Ann', undefined, 'each line is stored as text'],
  ['1\tAnn\t2.5\n2\tBo\t3\n3\tCy\t4\n4', undefined, 'each line is stored as text'],
  ['id,name\n1,Ann', ',', 'its header is stored as a record'],
  ['id;price\n1;2,5\n2;3,75', ',', 'the delimiter ";", but is split at ","'],
  ['1;2,5\n2;3,75', ',', 'the delimiter ";", but is split at ","'],
])('warns once of %j with the key delimiter %s', (text, keyDelimiter, reason) => {
  expect(warningsFor(text, keyDelimiter)).toEqual([expect.stringContaining(reason)])
})

it.each([
  ['hello, world', undefined],
  ['12:00:00,123 INFO hi, there\n12:00:01,456 INFO bye, then', undefined],
  ['12:00:00,123 INFO started\n12:00:01,456 INFO ready', undefined],
  ['{"a":1,"b":2,"c":3}\n{"a":4,"b":5,"c":6}', undefined],
  ['ann,login\nbo,logout', ','],
  ['a:1,2,3\nb:4,5,6', ':'],
])('does not warn of %j with the key delimiter %s', (text, keyDelimiter) => {
  expect(warningsFor(text, keyDelimiter)).toEqual([])
})
