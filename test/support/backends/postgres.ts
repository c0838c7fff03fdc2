// A real PostgreSQL from Debian's package, with a new database in a temporary directory.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePort } from '../../harness/free-port.ts'
import { createDirectory, removeDirectorySync } from '../temp-directory.ts'

const root = '/usr/lib/postgresql'
/** PostgreSQL does not run as root. */
const nobody = 65_534

export interface Postgres {
  readonly port: number
  /** Stops the server without a checkpoint, so that it starts with crash recovery after `whileDown`. */
  restart(whileDown?: () => Promise<unknown>): Promise<void>
  close(): Promise<void>
}

/** It trusts the user `ann`, whose database is `postgres`. Text is ordered by code point, as in DuckDB. */
export async function startPostgres(): Promise<Postgres> {
  const versions = readdirSync(root)
  const bin = join(root, versions.includes('15') ? '15' : (versions.at(-1) ?? ''), 'bin')
  const cwd = createDirectory()
  const isRoot = process.getuid?.() === 0
  if (isRoot) chownSync(cwd, nobody, nobody)
  const options = { cwd, env: {}, ...(isRoot && { uid: nobody, gid: nobody }) }
  const init = ['-D', 'data', '-U', 'ann', '-A', 'trust', '--locale=C.UTF-8', '--no-sync']
  await promisify(execFile)(join(bin, 'initdb'), init, options)
  const port = await freePort()
  const settings = ['timezone=UTC', 'fsync=off', 'jit=off'].flatMap(each => ['-c', each])
  const args = ['-D', 'data', '-h', '127.0.0.1', '-p', `${port}`, '-k', '', ...settings]
  const start = async (): Promise<() => Promise<void>> => {
    const child = spawn(join(bin, 'postgres'), args, options)
    const exited = once(child, 'exit')
    await new Promise<void>((resolve, reject) => {
      let log = ''
      child.stderr.on('data', (chunk: Buffer) => {
        log = log.slice(-2000) + chunk.toString()
        if (log.includes('ready to accept connections')) resolve()
      })
      exited.then(() => reject(new Error(`PostgreSQL has exited: ${log}`)), reject)
    })
    return async () => {
      child.kill('SIGQUIT')
      await exited
    }
  }
  let stop = await start()
  return {
    port,
    restart: async whileDown => {
      await stop()
      await whileDown?.()
      stop = await start()
    },
    close: async () => {
      await stop()
      removeDirectorySync(cwd)
    },
  }
}
