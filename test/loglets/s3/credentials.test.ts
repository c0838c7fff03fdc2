import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { type Environment, readS3Credentials } from '../../../loglets/s3/credentials.ts'
import type { S3Credentials } from '../../../loglets/s3/signature.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

/** A source of temporary credentials shows in `accessKeyId`. */
function read(env: Environment, warnings: string[] = []): Promise<S3Credentials> {
  return readS3Credentials(env, {
    resolve: async ({ kind, name }) => ({ accessKeyId: kind, secretAccessKey: '', source: name }),
    onUnreadable: ({ message }) => warnings.push(message),
  })
}

const credentialsText = `# written by a tool
[default]
aws_access_key_id = DEFAULT-ID
aws_secret_access_key=a/b+c=d # the old one
[ logs ]
aws_access_key_id = LOGS-ID
aws_secret_access_key = logs-secret
aws_session_token = logs-token
[role]
role_arn = arn:aws:iam::1:role/x
`
const configText = `[default]
region = eu-west-1
s3 =
  region = nested
[profile logs]
region = eu-north-1
[profile in-config]
aws_access_key_id = CONFIG-ID
aws_secret_access_key = config-secret
`

describe('S3 credentials', () => {
  const directory = suiteDirectory()
  let files: Record<string, string>
  beforeAll(async () => {
    files = {
      AWS_SHARED_CREDENTIALS_FILE: join(directory, 'credentials'),
      AWS_CONFIG_FILE: join(directory, 'config'),
    }
    await writeFile(join(directory, 'credentials'), credentialsText)
    await writeFile(join(directory, 'config'), configText)
  })

  it('come from the environment first', async () => {
    const env = { AWS_ACCESS_KEY_ID: 'I', AWS_SECRET_ACCESS_KEY: 'S', AWS_SESSION_TOKEN: 'T' }
    expect(await read({ ...files, ...env, AWS_REGION: 'us-west-2' })).toEqual({
      accessKeyId: 'I',
      secretAccessKey: 'S',
      sessionToken: 'T',
      region: 'us-west-2',
      source: 'AWS_ACCESS_KEY_ID',
    })
  })

  it('come from the default profile of the shared files', async () => {
    expect(await read(files)).toEqual({
      accessKeyId: 'DEFAULT-ID',
      secretAccessKey: 'a/b+c=d',
      region: 'eu-west-1',
      source: `profile default in ${files.AWS_SHARED_CREDENTIALS_FILE}`,
    })
  })

  it('come from the profile that AWS_PROFILE names, in either file', async () => {
    expect(await read({ ...files, AWS_PROFILE: 'logs' })).toMatchObject({
      accessKeyId: 'LOGS-ID',
      sessionToken: 'logs-token',
      region: 'eu-north-1',
    })
    expect(await read({ ...files, AWS_PROFILE: 'in-config' })).toMatchObject({
      accessKeyId: 'CONFIG-ID',
      source: `profile in-config in ${files.AWS_CONFIG_FILE}`,
    })
  })

  it('treat empty variables as unset', async () => {
    const env = { AWS_ACCESS_KEY_ID: 'I', AWS_SECRET_ACCESS_KEY: 'S', HOME: directory }
    const empty = { AWS_SESSION_TOKEN: '', AWS_REGION: '', AWS_PROFILE: '' }
    expect(await read({ ...env, ...empty })).toStrictEqual(await read(env))
    expect(await read({ ...files, ...env, ...empty, AWS_ACCESS_KEY_ID: '' })).toMatchObject({
      accessKeyId: 'DEFAULT-ID',
    })
  })

  it('are found without an unreadable config file, with a warning', async () => {
    const warnings: string[] = []
    const found = await read({ ...files, AWS_CONFIG_FILE: directory }, warnings)
    expect(found.accessKeyId).toBe('DEFAULT-ID')
    expect(warnings).toEqual([expect.stringContaining(`cannot read ${directory}`)])
  })

  it('come from the first configured source if there is no fixed key', async () => {
    const container = { HOME: directory, AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: '/v2/id' }
    const token = { ...container, AWS_WEB_IDENTITY_TOKEN_FILE: 'token', AWS_ROLE_ARN: 'arn' }
    const found = await Promise.all(
      [{ HOME: directory }, container, token, { ...token, ...files, AWS_PROFILE: 'role' }].map(
        async env => (await read(env)).accessKeyId,
      ),
    )
    expect(found).toEqual(['instance', 'container', 'web-identity', 'profile'])
  })

  it('do not come from another source if the named profile or file is missing', async () => {
    await expect(read({ ...files, AWS_PROFILE: 'typo' })).rejects.toThrow('no profile typo in')
    await expect(read({ ...files, AWS_SHARED_CREDENTIALS_FILE: directory })).rejects.toMatchObject({
      reason: 'denied',
      outcome: 'refused',
    })
  })
})
