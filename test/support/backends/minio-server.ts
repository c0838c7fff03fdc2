// A dedicated MinIO server for a test file.

import { type LaunchedMinio, launchMinio, type MinioOptions } from '../../harness/minio.ts'
import '../no-instance-metadata.ts'
import { launchWithFaults, type ServerFaults } from './server-faults.ts'

export interface MinioServer extends LaunchedMinio, Omit<ServerFaults, 'resume'> {
  /** What follows `s3://` in a spec, for a prefix of the bucket. */
  address(prefix: string): string
  /** Resolves when the server responds again. If it has exited meanwhile, logs that to stderr and restarts it. */
  resume(): Promise<void>
}

/** `program` comes from `backendProgram('minio')`. */
export async function startMinio(
  program: string,
  options: MinioOptions = {},
): Promise<MinioServer> {
  const server = await launchWithFaults(directory => launchMinio(program, directory, options))
  return {
    ...server,
    address: prefix => `${server.bucket}/${prefix}?endpoint=${server.endpoint}`,
    resume: async () => {
      server.resume()
      await server.group.ready(0).catch(async (error: Error) => {
        process.stderr.write(`${error.message}\n`)
        await server.restart()
      })
    },
  }
}
