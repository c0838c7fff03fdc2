// The registry and Apache Avro's Java library agree on generated schemas: which are valid, how they are written, and
// which can read each other's data.
//
// Areas: broker/core/schemas

import { join } from 'node:path'
import { expect, it } from 'vitest'
import {
  canonicalText,
  incompatibilities,
} from '../../../broker/core/schemas/worker/registry/formats.ts'
import { sourceOf } from '../../support/broker/core/schemas/source.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import { generateAvro } from './avro-generator.ts'
import { folder, hasTools, outputOf, tools } from './tools.ts'

type Verdict = readonly [reader: string | null, writer: string | null, isCompatible: boolean | null]

const pairCount = 20_000

function canonical(text: string): string | null {
  try {
    return canonicalText(sourceOf('AVRO', text), false)
  } catch (error) {
    // A TypeError or a RangeError would be a bug.
    if ((error as Error).name !== 'Error') throw error
    return null
  }
}

function verdictOf(pair: readonly string[]): Verdict {
  const [reader = null, writer = null] = pair.map(canonical)
  if (reader === null || writer === null) return [reader, writer, null]
  expect(canonical(reader)).toBe(reader)
  const reasons = incompatibilities(sourceOf('AVRO', reader), sourceOf('AVRO', writer))
  return [reader, writer, reasons.length === 0]
}

/** Java drops the dot of an alias without a namespace, which changes its meaning. */
const comparable = (verdict?: Verdict): string => JSON.stringify(verdict).replaceAll('".C', '"C')

it.skipIf(!hasTools)(`agrees with Apache Avro on ${pairCount} pairs of schemas`, async () => {
  const random = new FuzzRandom(testSeed)
  const pairs = Array.from({ length: pairCount }, () => {
    const seed = random.u32()
    return [generateAvro(seed, random), generateAvro(seed, random)]
  })
  const java = [
    'java',
    '-Dstdout.encoding=UTF-8',
    '-cp',
    `${tools}/lib/*`,
    join(folder, 'AvroVerdicts.java'),
  ]
  const output = await outputOf(java, { input: pairs.flat().join('\n') })
  const verdicts = output
    .trim()
    .split('\n')
    .map(line => JSON.parse(line) as Verdict)
  const differences = pairs
    .map((pair, i) => ({ pair, java: verdicts[i], ours: verdictOf(pair) }))
    .filter(
      ({ java, ours }) =>
        comparable(java) !== comparable(java?.[2] === null ? [ours[0], ours[1], null] : ours),
    )
  expect(differences.slice(0, 3)).toEqual([])
  const changed = verdicts.filter(([reader, writer]) => reader !== writer)
  for (const outcome of [true, false, null])
    expect(changed.filter(verdict => verdict[2] === outcome).length).toBeGreaterThan(pairCount / 20)
})
