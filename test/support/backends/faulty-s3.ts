// MinIO with injectable faults. This setup has no followers and no quota.

import { backendProgram } from '../../harness/installed.ts'
import type { FaultyBackend } from './faulty-backend.ts'
import { startMinio } from './minio-server.ts'

export async function faultyS3(): Promise<FaultyBackend> {
  const program = backendProgram('minio')
  if ('skip' in program) throw new Error(program.skip)
  const server = await startMinio(program.path)
  const { accessKeyId, secretAccessKey } = server.credentials
  return {
    specOf: path => `s3://${server.address(path)}`,
    env: { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey },
    faults: [
      {
        name: 'requests hang',
        ms: 4000,
        isReported: true,
        begin: () => server.pause(),
        end: () => server.resume(),
      },
      {
        name: 'connections refused',
        ms: 6000,
        isReported: true,
        begin: () => server.kill(),
        end: () => server.restart(),
      },
    ],
    close: () => server.close(),
  }
}
