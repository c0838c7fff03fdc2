// The address of a Kafka loglet: `kafka://HOST[:9092][,HOST[:9092]]*/PREFIX[?options]`.

import { type AddressRules, type BackendAddress, parseAddress } from '../backend-address.ts'
import { LogletSpecError } from '../contract.ts'
import { stripesMax } from '../spec.ts'

export const saslMechanisms = ['plain', 'scram-sha-256', 'scram-sha-512'] as const
/** Only an import has these. Both send a token with OAUTHBEARER. */
export const tokenMechanisms = ['oauthbearer', 'aws-msk-iam'] as const
export type PasswordMechanism = (typeof saslMechanisms)[number]
export type SaslMechanism = PasswordMechanism | (typeof tokenMechanisms)[number]

/** How to reach a Kafka cluster. */
export interface KafkaEndpoint {
  /** The bootstrap servers, as `HOST:PORT`. */
  readonly hosts: readonly string[]
  readonly tls: boolean
  readonly sasl: SaslMechanism | undefined
}

export interface KafkaAddress extends KafkaEndpoint {
  /** Each loglet is the topic `PREFIX.ID`. */
  readonly prefix: string
  /** The replication factor. */
  readonly replicas: number
  /** The data partitions of a new loglet; undefined for one per Kafka node. */
  readonly partitions: number | undefined
}

const rules: AddressRules = {
  port: 9092,
  options: ['replicas', 'partitions', 'tls', 'sasl'],
  example: 'kafka://kafka1:9092,kafka2:9092,kafka3:9092/logloom',
}

const replicasDefault = 3
const replicasMax = 9

/** @throws {LogletSpecError} */
export function parseKafkaAddress(text: string): KafkaAddress {
  const { hosts, path, options } = parseAddress('kafka', text, rules)
  const invalid = (reason: string): LogletSpecError =>
    new LogletSpecError(`kafka://: ${reason}; example: ${rules.example}`)
  const count = (name: string, max: number): number | undefined => {
    const value = options[name]
    if (value === undefined) return undefined
    if (/^[1-9][0-9]*$/.test(value) && Number(value) <= max) return Number(value)
    throw invalid(`${name}=${value.slice(0, 20)}: use 1 to ${max}`)
  }
  if (!/^[A-Za-z0-9._-]+$/.test(path))
    throw invalid('the path must be one topic prefix of the characters A-Z a-z 0-9 . _ -')
  return {
    hosts,
    prefix: path,
    replicas: count('replicas', replicasMax) ?? replicasDefault,
    partitions: count('partitions', stripesMax),
    ...parseSecurity(options, invalid),
  }
}

/** The options `tls` and `sasl`. */
export function parseSecurity(
  options: BackendAddress['options'],
  invalid: (reason: string) => Error,
  mechanisms: readonly SaslMechanism[] = saslMechanisms,
): Pick<KafkaEndpoint, 'tls' | 'sasl'> {
  const { tls = 'false' } = options
  if (tls !== 'true' && tls !== 'false') throw invalid('use tls=true, or omit the option')
  const sasl = findMechanism(mechanisms, options.sasl ?? '')
  // The value is not quoted, because it may be a password.
  if (sasl === undefined && options.sasl !== undefined)
    throw invalid(`sasl must be one of ${mechanisms.join(', ')}`)
  return { tls: tls === 'true', sasl }
}

/** Also accepts Kafka's spelling, such as `AWS_MSK_IAM`. */
export function findMechanism(
  mechanisms: readonly SaslMechanism[],
  name: string,
): SaslMechanism | undefined {
  return mechanisms.find(each => each === name.toLowerCase().replaceAll('_', '-'))
}

export function usesToken(
  sasl: SaslMechanism | undefined,
): sasl is (typeof tokenMechanisms)[number] {
  return tokenMechanisms.some(each => each === sasl)
}
