import { expect, test } from 'vitest'
import { readHeader, readRequest } from '../../../../wire/kafka/codec/api.ts'
import { KafkaFormatError } from '../../../../wire/kafka/codec/reader.ts'
import { randomRequest } from '../../../support/broker/kafka/codec/random-message.ts'
import { type AnyApi, apis, versionsOf } from '../../../support/broker/kafka/codec/schemas.ts'
import { valuesIn } from '../../../support/broker/kafka/codec/wire-order.ts'
import { Mutator } from '../../../support/fuzz/mutator.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

const mutations = 150

/** The parsed request, or undefined if it is malformed. Any other error fails the test. */
function tryRead(api: AnyApi, version: number, bytes: Uint8Array): unknown {
  try {
    readHeader(bytes)
    return readRequest(api, { key: api.key, version, correlationId: 1, clientId: null }, bytes)
  } catch (error) {
    if (error instanceof KafkaFormatError) return undefined
    throw error
  }
}

test('a request that is truncated anywhere is rejected', () => {
  for (const api of apis)
    for (const version of versionsOf(api)) {
      const bytes = randomRequest(api, version, version)
      expect(tryRead(api, version, bytes), `${api.name} ${version}`).toBeDefined()
      for (let length = 0; length < bytes.length; length++)
        if (tryRead(api, version, bytes.subarray(0, length)) !== undefined)
          expect.fail(`${api.name} ${version} was read from ${length} of ${bytes.length} bytes`)
    }
})

test('corrupt requests are parsed or rejected, and yield no more values than they have bytes', () => {
  let read = 0
  let refused = 0
  const random = new FuzzRandom(2026)
  const mutator = new Mutator(random, 4096)
  let other: Uint8Array = Buffer.from('another request')
  for (const api of apis)
    for (const version of versionsOf(api)) {
      const valid = randomRequest(api, version, random.u32())
      for (let i = 0; i < mutations; i++) {
        // A third of the inputs are pure noise.
        const source = i % 3 === 0 ? noise(random) : valid
        const bytes = mutator.mutate(source, other)
        const where = `${api.name} ${version}: ${Buffer.from(bytes).toString('hex')}`
        try {
          const request = tryRead(api, version, bytes)
          if (request === undefined) refused++
          else {
            read++
            expect(valuesIn(request)).toBeLessThan(40 + 20 * bytes.length)
          }
        } catch (error) {
          throw new Error(where, { cause: error })
        }
      }
      other = valid
    }
  expect(read).toBeGreaterThan(1000)
  expect(refused).toBeGreaterThan(1000)
})

function noise(random: FuzzRandom): Uint8Array {
  return Uint8Array.from({ length: random.size(300) }, () => random.below(256))
}
