// Uses strace to find directories that the first start creates without syncing their parent. A power failure could lose
// such a directory, with the acked data in it.

import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'

export interface DirectorySyncReport {
  readonly made: readonly string[]
  /** Directories whose parent was not synced between their creation and the broker's exit. */
  readonly unsynced: readonly string[]
}

export function directorySyncs(): Promise<DirectorySyncReport> {
  return withDirectory(async directory => {
    const trace = join(directory, 'trace')
    const broker = await startBrokerProcess({
      data: join(directory, 'some', 'where', 'data'),
      wrapper: ['strace', '-f', '-qq', '-y', '-e', 'trace=mkdir,mkdirat,fsync', '-o', trace],
    })
    await broker.kill('SIGTERM')
    const lines = (await readFile(trace, 'utf8')).split('\n')
    const made = lines.flatMap((line, at) => {
      const path = /\bmkdir(?:at)?\(.*?"([^"]+)".*\) = 0$/.exec(line)?.[1]
      return path?.startsWith(directory) === true ? [{ path, at }] : []
    })
    const isSynced = ({ path, at }: { path: string; at: number }): boolean =>
      lines.slice(at).some(line => line.includes(' fsync(') && line.includes(`<${dirname(path)}>`))
    return {
      made: made.map(({ path }) => path.slice(directory.length + 1)),
      unsynced: made.filter(each => !isSynced(each)).map(({ path }) => path),
    }
  })
}
