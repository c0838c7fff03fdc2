// A private directory for the snapshot of a restore. The next run removes what a killed one has left.

import { rmSync } from 'node:fs'
import { mkdtemp, readdir, rm, stat } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { invalidRequest } from '../../../wire/errors.ts'

/** Containers that share a directory have different host names, and cannot see each other's processes. */
const prefix = `logloom-restore-${hostname()}-`

/** @throws INVALID_REQUEST if `parent` is not a writable directory */
export async function withTemporaryDirectory<T>(
  parent = tmpdir(),
  use: (directory: string) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(parent, `${prefix}${process.pid}-`)).catch(
    (cause: Error) => {
      const hint = 'choose a directory with space for the records, with --temp-dir'
      throw invalidRequest(`cannot write to directory ${parent}: ${cause.message}`, { cause, hint })
    },
  )
  const removeNow = (): void => rmSync(directory, { recursive: true, force: true })
  process.once('exit', removeNow)
  try {
    await removeAbandoned(parent)
    return await use(directory)
  } finally {
    process.off('exit', removeNow)
    await rm(directory, { recursive: true, force: true })
  }
}

async function removeAbandoned(parent: string): Promise<void> {
  for (const name of (await readdir(parent)).filter(each => each.startsWith(prefix))) {
    const path = join(parent, name)
    if (isRunning(Number.parseInt(name.slice(prefix.length), 10))) continue
    const isOwn = await stat(path).then(
      ({ uid }) => uid === (process.getuid?.() ?? uid),
      () => false,
    )
    if (isOwn) await rm(path, { recursive: true, force: true })
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'
  }
}
