// Each common mistake with a bucket, in each way to name one, against MinIO with a region and a KMS key.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import { S3Client } from '../../../loglets/s3/s3-client.ts'
import { textOf, textsOf } from '../../../loglets/s3/xml.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type MinioServer, startMinio } from '../../support/backends/minio-server.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { read, write } from '../../support/broker/start/bucket.ts'

const program = backendProgram('minio')
const region = 'eu-west-1'

type Environment = Readonly<Record<string, string | undefined>>
/** The address after `s3://`, and the variables that differ from a valid setup. */
type Mistake = (address: string) => Promise<{ address?: string; env?: Environment }>

describe.skipIf('skip' in program)('MinIO', () => {
  const scene = useSnapshotFixture()
  let server: MinioServer
  let client: S3Client
  let prefixes = 0
  beforeAll(async () => {
    const kmsKey = `logs:${Buffer.alloc(32, 1).toString('base64')}`
    const env = { MINIO_SITE_REGION: region, MINIO_KMS_SECRET_KEY: kmsKey }
    server = await startMinio('path' in program ? program.path : '', { env })
    client = new S3Client({
      address: parseS3Address(server.address('')),
      credentials: async () => server.credentials,
      clock: nodeClock,
      random: nodeRandom,
    })
  })
  afterEach(() => void vi.unstubAllEnvs())
  afterAll(async () => {
    await client.close()
    await server.close()
  })

  const start = (options: StartBrokerOptions): Promise<RunningBroker> =>
    scene.broker({ data: join(scene.directory, `data${prefixes++}`), ...options })

  function setEnv(env: Environment = {}): void {
    const { accessKeyId, secretAccessKey } = server.credentials
    for (const name of Object.keys(process.env))
      if (/^AWS_(?!EC2_METADATA_DISABLED)/.test(name)) vi.stubEnv(name, undefined)
    const valid = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey }
    for (const [name, value] of Object.entries({ HOME: scene.directory, ...valid, ...env }))
      vi.stubEnv(name, value)
  }

  async function keysBelow(prefix: string): Promise<readonly string[]> {
    const query = { 'list-type': '2', prefix: `${prefix}/` }
    const { body } = await client.send({ method: 'GET', query, permission: 's3:ListBucket' })
    return textsOf(Buffer.concat(body).toString(), 'Key')
  }

  /** Temporary credentials from MinIO's STS that lack one of the four permissions. */
  const without =
    (denied: string): Mistake =>
    async () => {
      const actions = ['s3:ListBucket', 's3:GetObject', 's3:PutObject', 's3:DeleteObject']
      const Action = actions.filter(action => action !== denied)
      const Statement = [{ Effect: 'Allow', Action, Resource: ['arn:aws:s3:::*'] }]
      const Policy = JSON.stringify({ Version: '2012-10-17', Statement })
      const form = new URLSearchParams({ Action: 'AssumeRole', Version: '2011-06-15', Policy })
      const { accessKeyId, secretAccessKey } = server.credentials
      const { stdout } = await promisify(execFile)('curl', [
        '--noproxy',
        '*',
        '--fail',
        '--aws-sigv4',
        `aws:amz:${region}:sts`,
        '--user',
        `${accessKeyId}:${secretAccessKey}`,
        '--data',
        String(form),
        `${server.endpoint}/`,
      ])
      return {
        env: {
          AWS_ACCESS_KEY_ID: textOf(stdout, 'AccessKeyId'),
          AWS_SECRET_ACCESS_KEY: textOf(stdout, 'SecretAccessKey'),
          AWS_SESSION_TOKEN: textOf(stdout, 'SessionToken'),
        },
      }
    }
  const withOption =
    (option: string): Mistake =>
    async address => ({ address: `${address}&${option}` })
  const withEnv =
    (env: Environment): Mistake =>
    async () => ({ env })

  const mistakes: readonly (readonly [string, Mistake, remedy: string])[] = [
    [
      'a missing bucket',
      async address => ({ address: `no-${address}` }),
      'does not exist: create it',
    ],
    ['a wrong key id', withEnv({ AWS_ACCESS_KEY_ID: 'wrong' }), 'correct or renew it'],
    ['a wrong secret key', withEnv({ AWS_SECRET_ACCESS_KEY: 'wrong' }), 'correct or renew it'],
    ['no credentials', withEnv({ AWS_ACCESS_KEY_ID: undefined }), 'give the broker an IAM role'],
    ['a wrong region', withOption('region=us-west-2'), `use region=${region}`],
    ['a missing KMS key', withOption('kms-key=other'), 'name an enabled key'],
    ['an unknown class', withOption('storage-class=STANDARD_IA'), 'change storage-class'],
    ['no permission to write', without('s3:PutObject'), 'grant s3:PutObject'],
    ['no permission to read', without('s3:GetObject'), 'grant s3:GetObject'],
    ['no permission to list', without('s3:ListBucket'), 'grant s3:ListBucket'],
    ['no permission to delete', without('s3:DeleteObject'), 'grant s3:DeleteObject'],
  ]
  const uses: Readonly<Record<string, (spec: string) => Promise<unknown>>> = {
    '--storage': storage => start({ storage }),
    '--loglet': loglet => start({ loglet }),
    '--tier-to': tierTo => start({ tierTo }),
    'log switch': async spec => (await start({})).broker.switchLog(spec),
  }

  describe.each(Object.entries(uses))('with %s', (_, use) => {
    it.each(mistakes)('%s names the remedy and writes nothing', async (name, mistake, remedy) => {
      const prefix = `log${prefixes++}`
      const { address = server.address(prefix), env } = await mistake(server.address(prefix))
      setEnv(env)
      expect(await use(`s3://${address}`).then(() => 'no error', String)).toContain(remedy)
      const isLeftProbe = (key: string): boolean =>
        name.endsWith('delete') && key.includes('/prove/')
      expect((await keysBelow(prefix)).filter(key => !isLeftProbe(key))).toEqual([])
    })
  })

  it('keeps a log and its metastore under a KMS key, which a restart can add', async () => {
    setEnv()
    const plain = `s3://${server.address('kms')}`
    const storage = `${plain}&kms-key=logs&storage-class=REDUCED_REDUNDANCY`
    const large = 'x'.repeat(200_000)
    for (const spec of [plain, storage, storage]) {
      const running = await start({ storage: spec })
      await write(running, large)
      await running.close()
    }
    const last = await start({ storage })
    expect(await read(last)).toEqual([large, large, large])
    await last.close()
    const keys = await keysBelow('kms')
    const newestBlock = keys.findLast(key => /\/\d{6}-.*\/b\//.test(key)) ?? ''
    for (const key of ['kms/metastore', newestBlock]) {
      const { headers } = await client.send({ method: 'GET', key, permission: 's3:GetObject' })
      expect(headers['x-amz-server-side-encryption'], key).toBe('aws:kms')
    }
  })
})
