// Finds the source of a broker's S3 credentials, in the order of the AWS tools: a key in the environment, the profile
// in the shared credentials and config files, a web identity token, the container endpoint, and the EC2 instance role.
// Fixed keys are read here. The caller resolves the other sources with the AWS SDK.

import { readFile } from 'node:fs/promises'
import { StoreError } from '../block/block-store.ts'
import type { S3Credentials } from './signature.ts'

export type Environment = Readonly<Record<string, string | undefined>>
type Profile = Readonly<Record<string, string>>

/** A source of temporary credentials. */
export interface CredentialSource {
  readonly kind: 'profile' | 'web-identity' | 'container' | 'instance'
  /** For messages. */
  readonly name: string
  /** What to do if it gives no credentials. */
  readonly remedy: string
}

export interface CredentialReaders {
  /** @throws {StoreError} */
  readonly resolve: (source: CredentialSource) => Promise<S3Credentials>
  /** Called for a file that is skipped because it cannot be read. */
  readonly onUnreadable: (error: StoreError) => void
}

/** Profile keys that select a source. */
const profileSources = [
  'role_arn',
  'credential_process',
  'sso_session',
  'sso_start_url',
  'login_session',
]

const denied = (message: string, cause?: unknown): StoreError =>
  new StoreError('denied', 'refused', message, cause)

/** Reads the credentials without caching. Empty variables count as unset. @throws {StoreError} with a remedy */
export async function readS3Credentials(
  env: Environment,
  { resolve, onUnreadable }: CredentialReaders,
): Promise<S3Credentials> {
  const home = env.HOME || env.USERPROFILE || ''
  const name = env.AWS_PROFILE || 'default'
  const skip = (error: StoreError): undefined => {
    onUnreadable(error)
    return undefined
  }
  const configPath = env.AWS_CONFIG_FILE || `${home}/.aws/config`
  const section = name === 'default' ? name : `profile ${name}`
  const config = await readProfile(configPath, section).catch(skip)
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || config?.region
  const regionPart = region === undefined ? {} : { region }
  const fixedKey = (
    source: string,
    [accessKeyId, secretAccessKey, sessionToken]: readonly (string | undefined)[],
  ): S3Credentials | undefined =>
    accessKeyId && secretAccessKey
      ? {
          accessKeyId,
          secretAccessKey,
          ...(sessionToken && { sessionToken }),
          ...regionPart,
          source,
        }
      : undefined

  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, AWS_SESSION_TOKEN: token } = env
  const inEnvironment = fixedKey('AWS_ACCESS_KEY_ID', [id, secret, token])
  if (inEnvironment !== undefined) return inEnvironment

  const path = env.AWS_SHARED_CREDENTIALS_FILE || `${home}/.aws/credentials`
  const reading = readProfile(path, name)
  // A file that the operator has named must not be skipped in favor of another identity.
  const credentials = await (env.AWS_SHARED_CREDENTIALS_FILE ? reading : reading.catch(skip))
  const keyIn = (file: string, found: Profile = {}): S3Credentials | undefined =>
    fixedKey(`profile ${name} in ${file}`, [
      found.aws_access_key_id,
      found.aws_secret_access_key,
      found.aws_session_token,
    ])
  const profile = { ...config, ...credentials }
  const assumesRole = profile.role_arn && (profile.source_profile || profile.credential_source)
  const inProfile = keyIn(path, credentials) ?? keyIn(configPath, config)
  if (inProfile !== undefined && !assumesRole) return inProfile
  if (env.AWS_PROFILE && config === undefined && credentials === undefined)
    throw denied(`AWS_PROFILE: there is no profile ${name} in ${path} or ${configPath}: correct it`)
  return { ...(await resolve(sourceOf(env, name, profile, path))), ...regionPart }
}

function sourceOf(
  env: Environment,
  name: string,
  profile: Profile,
  path: string,
): CredentialSource {
  const key = profileSources.find(each => each in profile)
  if (key !== undefined)
    return {
      kind: 'profile',
      name: `profile ${name} (${key})`,
      remedy: key.startsWith('sso_')
        ? `run "aws sso login --profile ${name}"`
        : `test it with "aws sts get-caller-identity --profile ${name}"`,
    }
  if (env.AWS_WEB_IDENTITY_TOKEN_FILE && env.AWS_ROLE_ARN)
    return {
      kind: 'web-identity',
      name: `the role ${env.AWS_ROLE_ARN}`,
      remedy: "check AWS_WEB_IDENTITY_TOKEN_FILE and the role's trust policy",
    }
  if (env.AWS_CONTAINER_CREDENTIALS_FULL_URI || env.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI)
    return {
      kind: 'container',
      name: 'the container credentials endpoint',
      remedy: 'check the ECS task role or the EKS Pod Identity association',
    }
  return {
    kind: 'instance',
    name: 'the EC2 instance role',
    remedy:
      'give the broker an IAM role, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, ' +
      `or add aws_access_key_id and aws_secret_access_key under [${name}] in ${path}`,
  }
}

/** The keys of one section; undefined when the file or the section is missing. @throws {StoreError} */
async function readProfile(path: string, section: string): Promise<Profile | undefined> {
  let text: string
  try {
    text = await readFile(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw denied(`cannot read ${path}: ${(error as Error).message}`, error)
  }
  let found: Record<string, string> | undefined
  let isInside = false
  for (const line of text.split(/\r?\n/)) {
    const header = /^\[\s*([^\]]*?)\s*\]/.exec(line)
    if (header !== null) {
      isInside = header[1]?.replace(/\s+/g, ' ') === section
      if (isInside) found ??= {}
      continue
    }
    // Indented lines are nested settings and are skipped.
    const [, key, value] = /^([^\s=#;][^=]*?)\s*=\s*(.*?)(?:\s+[#;].*)?\s*$/.exec(line) ?? []
    if (isInside && found !== undefined && key !== undefined && value) found[key] = value
  }
  return found
}
