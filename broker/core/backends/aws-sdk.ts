// Gets temporary credentials through the AWS SDK's default provider chain. The SDK is loaded on the first call, so a
// broker with a fixed key, or without S3, never loads it.

import { StoreError } from '../../../loglets/block/block-store.ts'
import type { CredentialSource } from '../../../loglets/s3/credentials.ts'
import type { S3Credentials } from '../../../loglets/s3/signature.ts'

const requestTimeoutMs = 4000
/** How the SDK's debug log marks the start of each provider, and a provider's failure. */
const providerMarks = {
  profile: '::fromIni',
  'web-identity': '::fromTokenFile',
  container: '::remoteProvider',
  instance: '::remoteProvider',
} as const
const failurePattern = /^@smithy\/property-provider (?:->|\(!\)) (.*)/

/** Does not cache. `ca`: the PEM certificates to trust for STS and SSO. @throws {StoreError} without secrets */
export async function resolveWithSdk(
  source: CredentialSource,
  ca: string | undefined,
): Promise<S3Credentials> {
  // The warning is about later SDK versions, and the package includes this one.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true'
  const { defaultProvider } = await import('@aws-sdk/credential-provider-node')
  // After most failures the chain continues with its next provider, and only its debug log has the reason.
  let isReached = false
  let reason: string | undefined
  const debug = (line: unknown): void => {
    if (typeof line !== 'string') return
    isReached ||= line.includes(providerMarks[source.kind])
    if (isReached) reason ??= failurePattern.exec(line)?.[1]
  }
  const ignore = (): void => {}
  try {
    const found = await defaultProvider({
      ignoreCache: true,
      maxRetries: 1,
      logger: { debug, info: ignore, warn: ignore, error: ignore },
      clientConfig: {
        maxAttempts: 2,
        requestHandler: {
          requestTimeout: requestTimeoutMs,
          throwOnRequestTimeout: true,
          httpAgent: { keepAlive: false },
          httpsAgent: { keepAlive: false, ...(ca === undefined ? {} : { ca }) },
        },
      },
    })()
    // A broken profile must not silently give way to the machine's role.
    if (source.kind === 'profile' && !isFromProfile(found)) throw new Error('it is incomplete')
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = found
    return {
      accessKeyId,
      secretAccessKey,
      ...(sessionToken && { sessionToken }),
      ...(expiration && { expiresAtMs: expiration.getTime() }),
      source: source.name,
    }
  } catch (error) {
    const why = withoutSecrets(reason ?? (error as Error).message)
    const sources = source.kind === 'instance' ? `the environment or ${source.name}` : source.name
    // No cause: the SDK's errors hold whole responses.
    throw new StoreError(
      'denied',
      'refused',
      `no S3 credentials from ${sources} (${why}): ${source.remedy}`,
    )
  }
}

/** The SDK lists the providers that took part in `$source`. */
function isFromProfile(credentials: object): boolean {
  const { $source = {} } = credentials as { $source?: object }
  return Object.keys($source).some(name => /^CREDENTIALS_PRO(FILE|CESS)/.test(name))
}

/** Drops command lines, their output, and the excerpts of requests and responses that some messages have. */
function withoutSecrets(message: string): string {
  if (message.startsWith('Command failed')) return 'credential_process failed'
  if (message.includes('JSON')) return 'its response is not valid JSON'
  return message.split('\n', 1).join().slice(0, 300).trim() || 'no reason given'
}
