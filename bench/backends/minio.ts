// Runs a single-drive MinIO server with one bucket.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BenchContext } from '../context.ts'
import { freePorts } from '../free-port.ts'
import { startProgram } from '../processes.ts'
import { installedProgram } from './installed.ts'

export interface Minio {
  /** On 127.0.0.1. */
  readonly port: number
  readonly pid: number
  readonly bucket: string
  /** Environment variables that give a client access. */
  readonly env: Readonly<Record<string, string>>
}

const bucket = 'bench'
const user = 'bench'
const password = 'bench-secret'
const startTimeoutMs = 60_000

/** @throws {NotRunError} if MinIO is not installed */
export async function startMinio(context: BenchContext): Promise<Minio> {
  const program = installedProgram('MinIO')
  const data = context.directory('minio')
  mkdirSync(join(data, bucket))
  const [port = 0, consolePort] = await freePorts(2)
  const addresses = [`--address=127.0.0.1:${port}`, `--console-address=127.0.0.1:${consolePort}`]
  const server = startProgram(program, ['server', '--quiet', ...addresses, data], {
    env: {
      HOME: context.directory('minio-home'),
      MINIO_ROOT_USER: user,
      MINIO_ROOT_PASSWORD: password,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off',
    },
  })
  // Its output is not read, and a full pipe would block it.
  server.child.stdout?.resume()
  context.defer(() => server.stop('SIGKILL'))
  const deadline = performance.now() + startTimeoutMs
  while (!(await isServing(port))) {
    if (performance.now() > deadline)
      throw new Error(`MinIO did not start within ${startTimeoutMs} ms`)
    await sleep(50)
  }
  const env = {
    AWS_ACCESS_KEY_ID: user,
    AWS_SECRET_ACCESS_KEY: password,
    AWS_SESSION_TOKEN: '',
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  return { port, pid: server.pid, bucket, env }
}

function isServing(port: number): Promise<boolean> {
  return fetch(`http://127.0.0.1:${port}/minio/health/cluster`).then(
    response => response.ok,
    () => false,
  )
}
