// The server processes of one storage backend, each of which can be killed and restarted with its data.

import type { LaunchedProcess } from './processes.ts'

export interface ServerSpec {
  readonly spawn: () => LaunchedProcess
  readonly isReady: () => Promise<boolean>
}

export class ServerGroup {
  private readonly servers: readonly (ServerSpec & { process: LaunchedProcess })[]

  private constructor(specs: readonly ServerSpec[]) {
    this.servers = specs.map(spec => ({ ...spec, process: spec.spawn() }))
  }

  /** Resolves once all servers are ready. @throws if one is not, after killing the others */
  static async start(specs: readonly ServerSpec[]): Promise<ServerGroup> {
    const group = new ServerGroup(specs)
    try {
      await Promise.all(specs.map((_, index) => group.ready(index)))
    } catch (error) {
      await group.stop()
      throw error
    }
    return group
  }

  get pids(): readonly number[] {
    return this.servers.map(({ process }) => process.pid)
  }

  process(index: number): LaunchedProcess {
    return this.server(index).process
  }

  ready(index: number): Promise<void> {
    const { process, isReady } = this.server(index)
    return process.untilReady(isReady)
  }

  /** Kills the server if it runs, and starts it again. It may need other servers to become {@link ready}. */
  async respawn(index: number): Promise<void> {
    const server = this.server(index)
    await server.process.stop('SIGKILL')
    server.process = server.spawn()
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map(({ process }) => process.stop('SIGKILL')))
  }

  private server(index: number): ServerGroup['servers'][number] {
    const server = this.servers[index]
    if (server === undefined) throw new RangeError(`there is no server ${index}`)
    return server
  }
}
