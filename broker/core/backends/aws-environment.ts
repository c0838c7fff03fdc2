// What a broker takes from the environment variables and files of the AWS tools: credentials and a CA bundle. It warns
// about the variables that it does not follow. Nothing is read before S3 is first used.

import { readFileSync } from 'node:fs'
import * as tls from 'node:tls'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { CredentialCache } from '../../../loglets/s3/credential-cache.ts'
import { type Environment, readS3Credentials } from '../../../loglets/s3/credentials.ts'
import type { S3Address } from '../../../loglets/s3/s3-address.ts'
import type { S3Options } from '../../../loglets/s3/s3-client.ts'
import type { S3Credentials } from '../../../loglets/s3/signature.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { resolveWithSdk } from './aws-sdk.ts'

export class AwsEnvironment {
  private readonly logger: Pick<BrokerLogger, 'warn'>
  private readonly warnings = new Set<string>()
  private readonly credentials: CredentialCache

  constructor(logger: Pick<BrokerLogger, 'warn'>, clock: Clock) {
    this.logger = logger
    this.credentials = new CredentialCache({
      clock,
      load: () =>
        readS3Credentials(process.env, {
          resolve: source => resolveWithSdk(source, this.readCa()),
          onUnreadable: ({ message }) => this.warnOnce(`${message}; continuing without it`),
        }),
      onError: ({ message }) => logger.warn({ error: message }, 'cannot renew S3 credentials'),
    })
  }

  /** For a service other than S3. @throws {StoreError} */
  readCredentials(): Promise<S3Credentials> {
    return this.credentials.get()
  }

  /** All addresses share the credentials. */
  optionsFor(address: S3Address): Pick<S3Options, 'address' | 'credentials' | 'ca'> {
    for (const warning of ignoredVariables(process.env, address)) this.warnOnce(warning)
    const ca = this.readCa()
    return {
      address,
      credentials: rejected => this.credentials.get(rejected),
      ...(ca === undefined ? {} : { ca }),
    }
  }

  /** The CAs that Node trusts, plus `AWS_CA_BUNDLE`; undefined without a bundle. */
  private readCa(): string | undefined {
    const { AWS_CA_BUNDLE: bundle, NODE_EXTRA_CA_CERTS: extra } = process.env
    if (!bundle) return undefined
    try {
      const added = [bundle, extra].flatMap(path => (path ? readFileSync(path, 'utf8') : []))
      // The default includes the system's CAs if Node uses them.
      return [...tls.getCACertificates(), ...added].join('\n')
    } catch (error) {
      this.warnOnce(`AWS_CA_BUNDLE is ignored: ${(error as Error).message}`)
      return undefined
    }
  }

  private warnOnce(message: string): void {
    if (!this.warnings.has(message)) this.logger.warn({}, message)
    this.warnings.add(message)
  }
}

/** The warnings name no values, because a URL may contain a password. */
function ignoredVariables(env: Environment, { bucket, endpoint }: S3Address): readonly string[] {
  const warnings: string[] = []
  const firstSet = (...names: readonly string[]): string | undefined =>
    names.find(name => env[name])
  const endpointVariable = firstSet('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL')
  if (endpointVariable !== undefined && endpoint === undefined)
    warnings.push(
      `${endpointVariable} is ignored, so requests for s3://${bucket} go to AWS: ` +
        'for another store, add endpoint=URL to the spec, which all brokers share',
    )
  const proxy = endpoint?.startsWith('http:') ? 'HTTP_PROXY' : 'HTTPS_PROXY'
  const proxyVariable = firstSet(proxy, proxy.toLowerCase())
  const host = endpoint === undefined ? 'amazonaws.com' : new URL(endpoint).hostname
  const exempt = (env.NO_PROXY || env.no_proxy || '').split(/[\s,]+/)
  const isExempt = exempt.some(
    name => name === '*' || `.${host}`.endsWith(`.${name.replace(/^\*?\./, '')}`),
  )
  if (proxyVariable !== undefined && !isExempt)
    warnings.push(
      `${proxyVariable} is ignored, so requests for s3://${bucket} go directly to the store: ` +
        `allow that, or use a VPC endpoint; adding ${host} to NO_PROXY ends this warning`,
    )
  return warnings
}
