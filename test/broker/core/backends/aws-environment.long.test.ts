// Each source of AWS credentials through the real SDK, against loopback mocks.
//
// Areas: loglets/s3

import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inspect, promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { AwsEnvironment } from '../../../../broker/core/backends/aws-environment.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { parseS3Address } from '../../../../loglets/s3/s3-address.ts'
import { openS3Store } from '../../../../loglets/s3/s3-store.ts'
import { ManualClock } from '../../../loglets/etcd/manual-clock.ts'
import { TestCa } from '../../../support/broker/core/security/certificates.ts'
import {
  errorResponse,
  type FakeS3,
  fakeS3Env,
  startFakeS3,
} from '../../../support/loglets/s3/fake-s3.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { baseKeyId, type FakeAws, roleArn, startFakeAws } from './fake-aws.ts'

let aws: FakeAws
let s3: FakeS3
let home: string
let clock: ManualClock
let warnings: string[]
let environment: AwsEnvironment

beforeEach(async () => {
  aws = await startFakeAws()
  s3 = await startFakeS3()
  home = temporaryDirectory()
  clock = new ManualClock()
  warnings = []
  const warn = (fields: object, message: string): void =>
    void warnings.push(`${message} ${JSON.stringify(fields)}`)
  environment = new AwsEnvironment({ warn }, clock)
  for (const name of Object.keys(process.env))
    if (/^AWS_|_PROXY$/i.test(name)) vi.stubEnv(name, undefined)
  // Every service that the SDK knows is on the loopback interface.
  setEnv({
    HOME: home,
    AWS_REGION: 'eu-west-1',
    AWS_ENDPOINT_URL: aws.url,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: aws.url,
    AWS_EC2_METADATA_DISABLED: 'true',
  })
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await Promise.all([aws.close(), s3.close()])
})

function setEnv(env: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
}

/** Returns the full path. */
function write(path: string, text: string): string {
  mkdirSync(dirname(join(home, path)), { recursive: true })
  writeFileSync(join(home, path), text)
  return join(home, path)
}

/** Makes a request to S3, and returns the key that signed it. */
async function keyInUse(): Promise<string | undefined> {
  const address = parseS3Address(`logs?endpoint=${s3.endpoint}`)
  const options = { ...environment.optionsFor(address), clock: nodeClock, random: nodeRandom }
  const store = openS3Store(options)
  onTestFinished(() => store.close())
  await store.get('key')
  return /Credential=([^/]+)/.exec(s3.requests.at(-1)?.headers.authorization ?? '')?.[1]
}

const webIdentity = (): void =>
  setEnv({ AWS_ROLE_ARN: roleArn, AWS_WEB_IDENTITY_TOKEN_FILE: write('token', aws.token) })

const instanceRole = (): void => setEnv({ AWS_EC2_METADATA_DISABLED: 'false' })

/** Each configures its source with the current token. */
const sources: readonly (readonly [name: string, configure: () => void, remedy: string])[] = [
  ['a web identity on EKS', webIdentity, "the role's trust policy"],
  [
    'EKS Pod Identity',
    () =>
      setEnv({
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws.url}/container`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: write('token', aws.token),
      }),
    'Pod Identity association',
  ],
  [
    'an ECS task role',
    () =>
      setEnv({
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws.url}/container`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN: aws.token,
      }),
    'ECS task role',
  ],
  ['an EC2 instance role', instanceRole, 'give the broker an IAM role'],
  [
    'SSO',
    () => {
      setEnv({ AWS_PROFILE: 'dev' })
      write(
        '.aws/config',
        '[profile dev]\nsso_session = work\nsso_account_id = 123456789012\nsso_role_name = logloom\n' +
          `[sso-session work]\nsso_region = eu-west-1\nsso_start_url = ${aws.url}/start\n`,
      )
      write(
        `.aws/sso/cache/${createHash('sha1').update('work').digest('hex')}.json`,
        JSON.stringify({ accessToken: aws.token, expiresAt: new Date(Date.now() + 86_400_000) }),
      )
    },
    'aws sso login --profile dev',
  ],
  [
    'a role_arn profile',
    () => {
      write('.aws/config', `[default]\nrole_arn = ${roleArn}\nsource_profile = default\n`)
      write(
        '.aws/credentials',
        `[default]\naws_access_key_id = ${baseKeyId}\naws_secret_access_key = base-secret\n`,
      )
    },
    'aws sts get-caller-identity --profile default',
  ],
  [
    'credential_process',
    () => {
      const program = write(
        'process.mjs',
        `const [url, authorization] = process.argv.slice(2)
        const response = await fetch(url, { headers: { authorization } })
        if (!response.ok) throw new Error('rejected: ' + authorization)
        const { Token, ...rest } = await response.json()
        console.log(JSON.stringify({ Version: 1, SessionToken: Token, ...rest }))`,
      )
      const command = `"${process.execPath}" "${program}" ${aws.url}/container ${aws.token}`
      write('.aws/config', `[default]\ncredential_process = ${command}\n`)
    },
    'credential_process failed',
  ],
]

describe.each(sources)('credentials from %s', (_, configure, remedy) => {
  it('are cached, and renewed with the newest token before they expire', async () => {
    configure()
    expect(await Promise.all([keyInUse(), keyInUse()])).toEqual(['TEMP-1', 'TEMP-1'])
    expect(s3.requests[0]?.headers['x-amz-security-token']).toBe('session-secret')
    aws.token = 'second-secret'
    configure()
    clock.advance(55 * 60_000)
    expect(await keyInUse()).toBe('TEMP-1')
    await until(async () => (await keyInUse()) === 'TEMP-2')
    expect({ issued: aws.issued, warnings }).toEqual({ issued: 2, warnings: [] })
  })

  it('that are denied cause an error with a remedy and without secrets', async () => {
    configure()
    aws.failure = { status: 403, body: 'some-secret' }
    const error: unknown = await keyInUse().catch((error: unknown) => error)
    expect(error).toMatchObject({ reason: 'denied', message: expect.stringContaining(remedy) })
    expect(inspect(error, { depth: 10 })).not.toContain('-secret')
    expect(s3.requests).toEqual([])
  })
})

describe('credentials', () => {
  it('that STS denies cause an error with its reason', async () => {
    webIdentity()
    aws.token = 'another-secret'
    await expect(keyInUse()).rejects.toThrow(
      `from the role ${roleArn} (Not authorized to perform sts:AssumeRoleWithWebIdentity)`,
    )
  })

  it('that are missing cause an error that says where to put them', async () => {
    await expect(keyInUse()).rejects.toThrow(`[default] in ${home}/.aws/credentials`)
  })

  it("never come from the machine's role if the profile is broken", async () => {
    instanceRole()
    write('.aws/config', '[default]\ncredential_process = false\n')
    await expect(keyInUse()).rejects.toThrow('credential_process failed')
    expect(aws.issued).toBe(1)
  })

  it('stay in use while their renewal fails', async () => {
    instanceRole()
    await keyInUse()
    aws.failure = { status: 200, body: '{"SecretAccessKey":cut-secret' }
    clock.advance(55 * 60_000)
    await until(async () => (await keyInUse()) === 'TEMP-1' && warnings.length > 0)
    expect(warnings[0]).toContain('cannot renew S3 credentials')
    expect(warnings[0]).not.toContain('-secret')
  })

  it('in a file are reread when the key is rejected', async () => {
    const rotate = (id: string): string =>
      write('.aws/credentials', `[default]\naws_access_key_id = ${id}\naws_secret_access_key = s`)
    rotate('OLD')
    await keyInUse()
    rotate('NEW')
    expect(await keyInUse()).toBe('OLD')
    s3.before = ({ headers }) =>
      headers.authorization?.includes('OLD') ? errorResponse(403, 'InvalidAccessKeyId') : undefined
    expect(await keyInUse()).toBe('NEW')
  })

  it('load the SDK only if there is no fixed key', async () => {
    const program = `
      import { createRequire } from 'node:module'
      import { startBroker } from ${JSON.stringify(new URL('../../../../dist/broker/bundle/broker.js', import.meta.url).href)}
      const [, data, loglet] = process.argv
      await (await startBroker({ data, loglet, port: 0 })).close()
      console.log(Object.keys(createRequire(import.meta.url).cache).some(path => path.includes('/@aws-sdk/')))`
    const run = async (name: string, env: object): Promise<object> => {
      const args = [join(home, name), `s3://logs/${name}?endpoint=${s3.endpoint}`]
      const { stdout, stderr } = await promisify(execFile)(
        process.execPath,
        ['--input-type=module', '-e', program, ...args],
        { env: { ...process.env, ...env } },
      )
      return { stdout, stderr }
    }
    webIdentity()
    expect(await run('key', fakeS3Env)).toEqual({ stdout: 'false\n', stderr: '' })
    expect(await run('role', {})).toEqual({ stdout: 'true\n', stderr: '' })
    expect(aws.issued).toBe(1)
  })
})

describe('other variables of the AWS tools', () => {
  it('AWS_CA_BUNDLE is trusted for STS and S3', async () => {
    const ca = new TestCa()
    const secure = await startFakeAws(ca.issue({ names: ['127.0.0.1'] }))
    onTestFinished(() => secure.close())
    webIdentity()
    setEnv({ AWS_ENDPOINT_URL: secure.url })
    await expect(keyInUse()).rejects.toThrow('certificate')
    setEnv({ AWS_CA_BUNDLE: write('ca.pem', ca.cert) })
    clock.advance(1000)
    expect(await keyInUse()).toBe('TEMP-1')
    secure.failure = errorResponse(404, 'NoSuchKey')
    s3 = { ...s3, endpoint: secure.url }
    await expect(keyInUse()).resolves.toBeDefined()
  })

  it('cause one warning each if they are ignored', () => {
    setEnv({ https_proxy: 'http://user:secret@127.0.0.1:1', AWS_CA_BUNDLE: join(home, 'none') })
    setEnv({ NO_PROXY: 'localhost, .example' })
    // This makes no request.
    for (const address of ['logs', 'logs/a', 'more?endpoint=https://minio.example'])
      environment.optionsFor(parseS3Address(address))
    expect(warnings).toEqual([
      expect.stringContaining('AWS_ENDPOINT_URL is ignored, so requests for s3://logs go to AWS'),
      expect.stringContaining('https_proxy is ignored'),
      expect.stringContaining('AWS_CA_BUNDLE is ignored: ENOENT'),
    ])
    expect(warnings.join()).not.toContain('secret')
  })
})
