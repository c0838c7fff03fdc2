// Runs a ZooKeeper server or ensemble from its jars on the loopback address, for benchmarks and tests.

import { mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePorts } from './free-port.ts'
import { startProgram } from './processes.ts'
import { ServerGroup } from './server-group.ts'

export interface ZooKeeperOptions {
  /** One server runs in standalone mode. */
  readonly servers: number
  readonly javaFlags: readonly string[]
  /** Lines of zoo.cfg. An ensemble needs `initLimit` and `syncLimit`. */
  readonly config: readonly string[]
  /** PEM strings. Opens a second, TLS port on each server. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined
  /** The first server's port, which is its TLS port with `tls`. Default: a free one. */
  readonly port?: number
}

export interface LaunchedZooKeeper {
  readonly group: ServerGroup
  readonly ports: readonly number[]
  /** Empty without `tls`. */
  readonly tlsPorts: readonly number[]
}

/** `jars` is a Java classpath. Resolves once all servers serve clients. */
export async function launchZooKeeper(
  jars: string,
  root: string,
  options: ZooKeeperOptions,
): Promise<LaunchedZooKeeper> {
  const { servers, javaFlags, config, tls } = options
  const ports = [...(await freePorts(servers))]
  const tlsPorts = tls === undefined ? [] : [...(await freePorts(servers))]
  if (options.port !== undefined) (tls === undefined ? ports : tlsPorts)[0] = options.port
  const members: string[] = []
  for (let id = 1; id <= servers; id++) {
    members.push(`server.${id}=127.0.0.1:${(await freePorts(2)).join(':')}`)
  }
  const specs = ports.map((port, i) => {
    const directory = join(root, `${i + 1}`)
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, 'myid'), `${i + 1}`)
    const lines = [
      `dataDir=${directory}`,
      'clientPortAddress=127.0.0.1',
      `clientPort=${port}`,
      'admin.enableServer=false',
      ...config,
      ...(servers > 1 ? members : []),
    ]
    if (tls !== undefined) {
      const keyFile = join(directory, 'server.pem')
      writeFileSync(keyFile, `${tls.key}${tls.cert}`, { mode: 0o600 })
      lines.push(
        'secureClientPortAddress=127.0.0.1',
        `secureClientPort=${tlsPorts[i]}`,
        'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
        `ssl.keyStore.location=${keyFile}`,
        'ssl.keyStore.type=PEM',
        'ssl.clientAuth=none',
      )
    }
    const file = join(directory, 'zoo.cfg')
    writeFileSync(file, `${lines.join('\n')}\n`)
    const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain'
    return {
      spawn: () => startProgram('java', [...javaFlags, '-cp', jars, main, file]),
      isReady: async () => (await queryMode(port)) !== undefined,
    }
  })
  return { group: await ServerGroup.start(specs), ports, tlsPorts }
}

/** The server's mode: `standalone`, `leader` or `follower`; undefined while it is not serving. */
export function queryMode(port: number): Promise<string | undefined> {
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1', () => socket.write('srvr'))
    let response = ''
    socket.setEncoding('utf8').on('data', (text: string) => {
      response += text
    })
    // A starting server can accept a connection, and then neither respond nor close it.
    socket.setTimeout(1_000, () => socket.destroy())
    socket.on('error', () => {})
    socket.on('close', () => resolve(/^Mode: (\w+)$/m.exec(response)?.[1]))
  })
}
