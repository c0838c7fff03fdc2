// A dedicated MinIO server for a test file, on 127.0.0.1 with free ports and a fresh directory. It is killed by pid, at
// the latest when the test process exits.

import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import * as http from 'node:http'
import * as https from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../../bench/free-port.ts'
import type { S3Credentials } from '../../loglets/s3/signature.ts'
import '../no-instance-metadata.ts'
import { pauseProcess } from '../pause-process.ts'
import { until } from '../until.ts'

export interface MinioServer {
  /** `http://127.0.0.1:PORT`; stays the same after a restart. */
  readonly endpoint: string
  readonly bucket: string
  readonly credentials: S3Credentials
  /** What follows `s3://` in a spec, for a prefix of the bucket. */
  address(prefix: string): string
  /** SIGKILL. */
  kill(): Promise<void>
  /** SIGSTOP: connections are accepted but get no response. */
  pause(): void
  /** Resolves when the server responds again. If it has exited meanwhile, logs that to stderr and restarts it. */
  resume(): Promise<void>
  /** Restarts the server with the same data. */
  restart(): Promise<void>
  /** Stops the server and removes its data. */
  close(): Promise<void>
}

export interface MinioOptions {
  /** Extra environment variables for the server. */
  readonly env?: Readonly<Record<string, string>>
  /** PEM files that enable TLS. */
  readonly tls?: { readonly cert: string; readonly key: string }
}

/** `program` comes from `backendProgram('minio')`. */
export async function startMinio(
  program: string,
  { env = {}, tls }: MinioOptions = {},
): Promise<MinioServer> {
  const directory = await mkdtemp(join(tmpdir(), 'logloom-minio-'))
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
  let child: ChildProcess | undefined
  /** Resolves when the current process responds; rejects if it has exited. */
  let ready = (): Promise<unknown> => Promise.resolve()

  const start = async (): Promise<void> => {
    const addresses = [`--address=127.0.0.1:${port}`, `--console-address=127.0.0.1:${consolePort}`]
    const started = spawn(
      program,
      ['server', '--quiet', `--certs-dir=${certificates}`, ...addresses, directory],
      {
        env: {
          HOME: directory,
          MINIO_ROOT_USER: credentials.accessKeyId,
          MINIO_ROOT_PASSWORD: credentials.secretAccessKey,
          MINIO_BROWSER: 'off',
          // Disable the online update check.
          MINIO_UPDATE: 'off',
          ...env,
        },
        stdio: ['ignore', 'pipe', 'pipe'],
      },
    )
    child = started
    let output = ''
    started.stdout?.on('data', (text: Buffer) => (output += text.toString()))
    started.stderr?.on('data', (text: Buffer) => (output += text.toString()))
    ready = () =>
      until(async () => {
        const { exitCode, signalCode } = started
        if (exitCode !== null || signalCode !== null)
          throw new Error(`MinIO ended with ${exitCode ?? signalCode}: ${output}`)
        return isReady(`${endpoint}/minio/health/ready`)
      })
    await ready()
  }

  const kill = async (): Promise<void> => {
    const ending = child
    child = undefined
    if (ending === undefined || ending.exitCode !== null || ending.signalCode !== null) return
    const ended = new Promise(resolve => ending.once('exit', resolve))
    ending.kill('SIGKILL')
    await ended
  }

  const restart = async (): Promise<void> => {
    await kill()
    await start()
  }

  const abandon = (): void => {
    child?.kill('SIGKILL')
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  }
  const close = async (): Promise<void> => {
    await kill()
    process.off('exit', abandon)
    await rm(directory, { recursive: true, force: true })
  }

  process.once('exit', abandon)
  try {
    await start()
  } catch (error) {
    await close()
    throw error
  }
  return {
    endpoint,
    bucket,
    credentials,
    address: prefix => `${bucket}/${prefix}?endpoint=${endpoint}`,
    kill,
    pause: () => pauseProcess(child),
    resume: async () => {
      child?.kill('SIGCONT')
      await ready().catch(async (error: Error) => {
        process.stderr.write(`${error.message}\n`)
        await restart()
      })
    },
    restart,
    close,
  }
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
