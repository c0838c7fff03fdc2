// The syntax of logloom.json: JSON with comments and trailing commas.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { parseSettings } from '../../../../broker/core/host/settings-file.ts'
import { testSeed } from '../../../support/seed.ts'

const parse = (text: string): unknown => parseSettings(Buffer.from(text))

it.each([
  '// first\n{ "a": [1, 2] } // last',
  '{ "a": [1, 2,], }',
  '{\r\n  "a": [1, 2], // "b": 3,\r\n  // it\'s 5" wide\r\n}\r\n',
  '{ /* "b": [\n  3 ], // */ "a" /**/ : [1, /* , */ 2, /* ] */ ] }',
  '{ // /* no block\n "a": [1, 2] }',
])('ignores the comments and trailing commas of %j', text => {
  expect(parse(text)).toEqual({ a: [1, 2] })
})

it('leaves all strings intact', async () => {
  const part = fc.constantFrom('//', '/*', '*/', ',}', ', ]', '"', '\\', '\n', 'ws://a', '😀')
  const text = fc.array(part).map(parts => parts.join(''))
  await fc.assert(
    fc.property(text, text, (key, value) => {
      const file = `{ ${JSON.stringify(key)}: [${JSON.stringify(value)}, /* " */ ], // "\n}`
      expect(parse(file)).toEqual({ [key]: [value] })
    }),
    { seed: testSeed },
  )
})

it.each([
  ['/* a\n b */ { /* c */ port: 1 }', 'line 2, column 17', 'double quotes'],
  ['{ "a": [1,], // x\n  "b": 1 "c": 2 }', 'line 2, column 10', 'a comma may be missing'],
  ['{\n  /* open\n  "port": 1 }', 'line 2, column 3', 'end the comment with */'],
  ['{\n  # port\n}', 'line 2, column 3', 'start a comment with //'],
  ['{ "a": "ws://b\n}', 'line 1, column 8', 'a quote after it'],
  ['{ "a": 1/**/2 }', 'line 1, column 13', 'correct'],
  ['{ , }', 'line 1, column 3', 'correct'],
  ['{ "a": [,] }', 'line 1, column 9', 'correct'],
  ['{ "a": 1,, }', 'line 1, column 10', 'correct'],
  ['// { "port": 1 }', 'has only comments', 'write {}'],
])('rejects %j with the position in the file', (text, position, remedy) => {
  expect(() => parse(text)).toThrow(
    expect.objectContaining({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining(position),
      hint: expect.stringContaining(remedy),
    }),
  )
})
