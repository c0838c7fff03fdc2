// Connects to the source of an import, with the credentials that the command line names. They are read again for each
// connection, so a token can be renewed while an import runs.

import { type KafkaEndpoint, usesToken } from '../../../loglets/kafka/address.ts'
import { KafkaCluster } from '../../../loglets/kafka/cluster.ts'
import { connectKafka, type KafkaCredentials } from '../../../loglets/kafka/connection.ts'
import { KafkaError, permanentError } from '../../../loglets/kafka/errors.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { AwsEnvironment } from '../../core/backends/aws-environment.ts'
import {
  type CredentialFiles,
  readAuth,
  readTls,
  readToken,
} from '../../core/backends/credentials.ts'
import { UsageError } from '../base/exit-codes.ts'
import { type SourceCluster, sourceVersionsMin } from './kafka-source.ts'
import { createMskToken, findMskRegion } from './msk-token.ts'

type Files = CredentialFiles<'kafka'>
type Warn = (message: string) => void

const noFiles: Files = {
  kafkaAuthFile: '',
  kafkaTlsCaFile: '',
  kafkaTlsCertFile: '',
  kafkaTlsKeyFile: '',
}

/** Sends nothing yet. @throws {UsageError}, INVALID_CONFIG */
export function openSource(
  endpoint: KafkaEndpoint,
  flags: Partial<Files>,
  warn: Warn,
): SourceCluster {
  const files = { ...noFiles, ...flags }
  checkFiles(endpoint, files)
  const credentials = retryOnceObtained({
    auth: () => readAuth(files, 'kafka'),
    tls: () => readTls(files, 'kafka'),
    token:
      endpoint.sasl === 'aws-msk-iam'
        ? createMskSigner(endpoint, warn)
        : async () => readToken('kafkaAuthFile', files.kafkaAuthFile),
  })
  return new KafkaCluster(
    endpoint,
    host => connectKafka(host, endpoint, credentials, sourceVersionsMin),
    nodeClock,
  )
}

/**
 * Makes a failure transient if those credentials have been obtained before: a file is being replaced, or AWS cannot be
 * reached. A failure of the first attempt is more likely a mistake, and stays permanent.
 */
export function retryOnceObtained(source: Required<KafkaCredentials>): Required<KafkaCredentials> {
  const obtained = new Set<keyof KafkaCredentials>()
  const rethrow = (kind: keyof KafkaCredentials, error: unknown): never => {
    if (!obtained.has(kind)) throw error
    const message = `cannot obtain the credentials for Kafka: ${(error as Error).message}`
    throw new KafkaError(message, { outcome: 'refused' })
  }
  const read = <T>(kind: 'auth' | 'tls', get: () => T): T => {
    try {
      const value = get()
      obtained.add(kind)
      return value
    } catch (error) {
      return rethrow(kind, error)
    }
  }
  return {
    auth: () => read('auth', source.auth),
    tls: () => read('tls', source.tls),
    token: () =>
      source.token().then(
        token => (obtained.add('token'), token),
        (error: unknown) => rethrow('token', error),
      ),
  }
}

function checkFiles({ sasl, tls }: KafkaEndpoint, files: Files): void {
  const hasAuthFile = files.kafkaAuthFile !== ''
  if (hasAuthFile && sasl === undefined)
    throw new UsageError(
      '--kafka-auth-file needs a mechanism',
      'add sasl=plain or sasl=scram-sha-512 to the address',
    )
  if (hasAuthFile && sasl === 'aws-msk-iam')
    throw new UsageError(
      'sasl=aws-msk-iam does not use --kafka-auth-file',
      'omit the flag, and provide credentials as for the AWS CLI',
    )
  if (!hasAuthFile && sasl === 'oauthbearer')
    throw new UsageError('sasl=oauthbearer needs a token', 'name its file with --kafka-auth-file')
  if (sasl === 'oauthbearer') readToken('kafkaAuthFile', files.kafkaAuthFile)
  if (!usesToken(sasl)) readAuth(files, 'kafka')
  if (Object.keys(readTls(files, 'kafka')).length > 0 && !tls)
    throw new UsageError('the TLS files need a TLS connection', 'add tls=true to the address')
}

function createMskSigner({ hosts }: KafkaEndpoint, warn: Warn): () => Promise<string> {
  const logger = {
    warn: (fields: { readonly error?: unknown }, message: string): void =>
      warn(
        typeof fields.error === 'string'
          ? `cannot renew AWS credentials: ${fields.error}`
          : message,
      ),
  }
  const aws = new AwsEnvironment(logger, nodeClock)
  return async () => {
    const credentials = await aws.readCredentials()
    const region = findMskRegion(hosts) ?? credentials.region
    if (region === undefined)
      throw permanentError(
        `sasl=aws-msk-iam needs a region, and ${hosts.join(', ')} does not name one: set AWS_REGION`,
      )
    return createMskToken(credentials, region, nodeClock.wall())
  }
}
