import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { survivesAsNumber } from '../../../wire/text/json-number.ts'
import { isShortestDouble } from '../../../wire/text/shortest-double.ts'
import { testSeed } from '../../support/seed.ts'

const accepts = (text: string): boolean => isShortestDouble(Buffer.from(text), 0, text.length)

const parts = await fc.sample(
  fc.tuple(fc.noBias(fc.bigInt(2n ** 52n, 2n ** 53n - 1n)), fc.integer({ min: -70, max: 4 })),
  { seed: testSeed, numRuns: 5000 },
)
const doubles = parts.map(([mantissa, exponent]) => Number(mantissa) * 2 ** exponent)

it('accepts no digits that a double would change', () => {
  const powersOfTwo = Array.from({ length: 75 }, (_, n) => 2 ** (n - 18))
  const texts = [...doubles, ...powersOfTwo]
    .flatMap(double => [double.toPrecision(16), double.toPrecision(17)])
    .filter(text => !text.includes('e'))
    .flatMap(text => Array.from({ length: 10 }, (_, digit) => text.slice(0, -1) + digit))
  expect(texts.filter(text => accepts(text) && !survivesAsNumber(text))).toEqual([])
})

it('accepts nearly all that JavaScript prints', () => {
  const texts = doubles.filter(double => double > 1e-5 && double < 1e6).map(String)
  expect(texts.filter(accepts).length).toBeGreaterThan(0.99 * texts.length)
})
