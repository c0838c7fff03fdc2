import { expect, test } from 'vitest'
import {
  type RequestHeader,
  readHeader,
  readRequest,
  writeResponse,
} from '../../../../wire/kafka/codec/api.ts'
import { KafkaReader } from '../../../../wire/kafka/codec/reader.ts'
import { randomMessage } from '../../../support/broker/kafka/codec/random-message.ts'
import { apis, versionsOf } from '../../../support/broker/kafka/codec/schemas.ts'
import { requestBytes, writable } from '../../../support/broker/kafka/codec/wire.ts'

const seeds = 12

test('each API has exactly one schema', () => {
  expect(apis.length).toBeGreaterThan(50)
  expect(new Set(apis.map(({ key }) => key)).size).toBe(apis.length)
})

for (const api of apis)
  test(`${api.name} round-trips in every version`, () => {
    for (const version of versionsOf(api))
      for (let seed = 0; seed < seeds; seed++) {
        const flexible = version >= api.flexibleFrom
        const where = `version ${version}, seed ${seed}`
        const header: RequestHeader = {
          key: api.key,
          version,
          correlationId: seed - 1,
          clientId: seed % 3 === 0 ? null : 'é'.repeat(seed),
        }
        const options = { tags: seed % 2 === 1, nulls: seed % 3 > 0 }

        const request = randomMessage(api.request, version, flexible, seed, options)
        const bytes = requestBytes(api, header, request)
        expect(readHeader(bytes), where).toEqual(header)
        expect(readRequest(api, header, bytes), where).toEqual(request)

        const response = randomMessage(api.response, version, flexible, seed, options)
        const framed = Buffer.concat(writeResponse(api, header, writable(api, response)))
        expect(framed.readInt32BE(0), where).toBe(framed.length - 4)
        expect(framed.readInt32BE(4), where).toBe(header.correlationId)
        const reader = new KafkaReader(framed.subarray(8), version, flexible)
        if (flexible && api.name !== 'ApiVersions') expect(reader.uvarint(), where).toBe(0)
        expect(api.response.read(reader), where).toEqual(response)
        expect(reader.remaining, where).toBe(0)
      }
  })
