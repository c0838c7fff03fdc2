// Runs a storage backend in a temporary directory, and injects faults into its processes.

import type { ServerGroup } from '../../harness/server-group.ts'
import { pauseProcess } from '../pause-process.ts'
import { createDirectory, removeDirectorySync } from '../temp-directory.ts'

/** `index` selects the server, by default the first. */
export interface ServerFaults {
  /** SIGKILL. The server's data is kept. */
  kill(index?: number): Promise<void>
  /** Kills the server if it runs, and starts it with the same data. Resolves once it serves clients. */
  restart(index?: number): Promise<void>
  /** SIGSTOP: connections are accepted but get no response. */
  pause(index?: number): void
  resume(index?: number): void
  /** Stops all servers and removes their data, which otherwise happens when this process exits. */
  close(): Promise<void>
}

export async function launchWithFaults<T extends { readonly group: ServerGroup }>(
  launch: (directory: string) => Promise<T>,
): Promise<T & ServerFaults> {
  const directory = createDirectory()
  const remove = (): void => removeDirectorySync(directory)
  process.once('exit', remove)
  const launched = await launch(directory)
  const { group } = launched
  return {
    ...launched,
    kill: (index = 0) => group.process(index).stop('SIGKILL'),
    restart: async (index = 0) => {
      await group.respawn(index)
      await group.ready(index)
    },
    pause: (index = 0) => pauseProcess(group.process(index).child),
    resume: (index = 0) => void group.process(index).child.kill('SIGCONT'),
    close: async () => {
      await group.stop()
      process.off('exit', remove)
      remove()
    },
  }
}
