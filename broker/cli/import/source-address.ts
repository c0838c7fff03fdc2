// The address of an import's source: `kafka://HOST[:9092][,HOST[:9092]]*[?tls=true&sasl=MECHANISM]`.

import { type BackendAddress, parseAddress } from '../../../loglets/backend-address.ts'
import { LogletSpecError } from '../../../loglets/contract.ts'
import {
  type KafkaEndpoint,
  parseSecurity,
  saslMechanisms,
  tokenMechanisms,
} from '../../../loglets/kafka/address.ts'
import { UsageError } from '../base/exit-codes.ts'

const scheme = 'kafka://'
const example = 'kafka://kafka1:9093,kafka2:9093?tls=true&sasl=scram-sha-512'

const invalid = (reason: string): UsageError =>
  new UsageError(`invalid Kafka address: ${reason}`, `example: '${example}'`)

/** @throws {UsageError} */
export function parseSource(url: string): KafkaEndpoint {
  if (!url.startsWith(scheme)) throw invalid(`it must start with ${scheme}`)
  const { hosts, path, options } = split(url.slice(scheme.length))
  if (path !== '') throw invalid('it has a path; choose topics with --topic')
  return { hosts, ...parseSecurity(options, invalid, [...saslMechanisms, ...tokenMechanisms]) }
}

function split(address: string): BackendAddress {
  try {
    return parseAddress('kafka', address, { port: 9092, options: ['tls', 'sasl'], example })
  } catch (error) {
    if (!(error instanceof LogletSpecError)) throw error
    if (error.message.includes('must not contain'))
      throw invalid('it must not contain credentials; put USER:PASSWORD in --kafka-auth-file')
    throw invalid(error.message.replace(/^kafka:\/\/: |; example: .*/g, ''))
  }
}
