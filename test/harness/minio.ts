// Runs a single-drive MinIO server with one bucket on the loopback address, for benchmarks and tests.

import { mkdir, writeFile } from 'node:fs/promises'
import * as http from 'node:http'
import * as https from 'node:https'
import { join } from 'node:path'
import type { S3Credentials } from '../../loglets/s3/signature.ts'
import { freePort } from './free-port.ts'
import { startProgram } from './processes.ts'
import { ServerGroup } from './server-group.ts'

export interface MinioOptions {
  /** Extra environment variables for the server. */
  readonly env?: Readonly<Record<string, string>>
  /** PEM files that enable TLS. */
  readonly tls?: { readonly cert: string; readonly key: string }
}

export interface LaunchedMinio {
  readonly group: ServerGroup
  readonly port: number
  /** `http://127.0.0.1:PORT`; stays the same after a restart. */
  readonly endpoint: string
  readonly bucket: string
  readonly credentials: S3Credentials
}

export async function launchMinio(
  program: string,
  directory: string,
  { env = {}, tls }: MinioOptions = {},
): Promise<LaunchedMinio> {
  const bucket = 'logs'
  // A directory is a bucket.
  await mkdir(join(directory, bucket))
  const [port, consolePort] = [await freePort(), await freePort()]
  const endpoint = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`
  const certificates = join(directory, '.certificates')
  await mkdir(certificates)
  if (tls !== undefined) {
    await writeFile(join(certificates, 'public.crt'), tls.cert)
    await writeFile(join(certificates, 'private.key'), tls.key, { mode: 0o600 })
  }
  const credentials = {
    accessKeyId: 'logloom-test',
    secretAccessKey: 'logloom-test-secret',
    source: 'the test',
  }
  const addresses = [`--address=127.0.0.1:${port}`, `--console-address=127.0.0.1:${consolePort}`]
  const args = ['server', '--quiet', `--certs-dir=${certificates}`, ...addresses, directory]
  const options = {
    env: {
      HOME: directory,
      MINIO_ROOT_USER: credentials.accessKeyId,
      MINIO_ROOT_PASSWORD: credentials.secretAccessKey,
      MINIO_BROWSER: 'off',
      // Disable the online update check.
      MINIO_UPDATE: 'off',
      ...env,
    },
  }
  const group = await ServerGroup.start([
    {
      spawn: () => startProgram(program, args, options),
      isReady: () => isReady(`${endpoint}/minio/health/cluster`),
    },
  ])
  return { group, port, endpoint, bucket, credentials }
}

function isReady(url: string): Promise<boolean> {
  return new Promise(resolve => {
    const { get } = url.startsWith('https:') ? https : http
    get(url, { agent: false, rejectUnauthorized: false }, response => {
      response.resume()
      resolve(response.statusCode === 200)
    }).on('error', () => resolve(false))
  })
}
