// Kafka requests, which unauthenticated clients can send.
//
// Invariants: a request is decoded or rejected as malformed, and its length bounds the decoded size.

import { readHeader, readRequest } from '../../../../wire/kafka/codec/api.ts'
import { KafkaFormatError } from '../../../../wire/kafka/codec/reader.ts'
import { randomRequest } from '../../../support/broker/kafka/codec/random-message.ts'
import { apiOf, apis, versionsOf } from '../../../support/broker/kafka/codec/schemas.ts'
import { valuesIn } from '../../../support/broker/kafka/codec/wire-order.ts'
import { must, type Target } from '../target.ts'

export const kafkaRequests: Target = {
  name: 'kafka-requests',
  seeds: () =>
    apis.flatMap(api => versionsOf(api).map(version => randomRequest(api, version, version))),
  generate: random => {
    const api = random.pick(apis)
    return randomRequest(api, random.pick(versionsOf(api)), random.u32())
  },
  run: input => {
    try {
      const header = readHeader(input)
      const api = apiOf(header.key)
      if (api === undefined || !versionsOf(api).includes(header.version)) return false
      const values = valuesIn(readRequest(api, header, input))
      must(values < 40 + 20 * input.length, `${values} values of ${input.length} bytes`)
      return true
    } catch (error) {
      if (error instanceof KafkaFormatError) return false
      throw error
    }
  },
}
