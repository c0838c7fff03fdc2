// Runs a single-drive MinIO server with one bucket.

import { backendProgram } from '../../test/harness/installed.ts'
import { launchMinio } from '../../test/harness/minio.ts'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import type { BenchContext } from '../context.ts'

export interface Minio {
  /** On 127.0.0.1. */
  readonly port: number
  readonly pid: number
  readonly bucket: string
  /** Environment variables that give a client access. */
  readonly env: Readonly<Record<string, string>>
}

/** @throws {NotRunError} if MinIO is not installed */
export async function startMinio(context: BenchContext): Promise<Minio> {
  const program = backendProgram('minio')
  if ('skip' in program) throw new NotRunError(program.skip)
  const { group, port, bucket, credentials } = await launchMinio(
    program.path,
    context.directory('minio'),
  )
  context.defer(() => group.stop())
  const env = {
    AWS_ACCESS_KEY_ID: credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
    AWS_SESSION_TOKEN: '',
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  return { port, pid: group.process(0).pid, bucket, env }
}
