// Runs a ZooKeeper server or ensemble from its jars, with production durability.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BenchContext } from '../context.ts'
import { freePorts } from '../free-port.ts'
import { jarsOf } from '../kafka/kafka-server.ts'
import { startProgram } from '../processes.ts'
import { NotRunError } from '../scenario.ts'

const startTimeoutMs = 60_000
const probeTimeoutMs = 1000

export interface Ensemble {
  /** The client port of each server, on the loopback address. */
  readonly ports: readonly number[]
  readonly pids: readonly number[]
}

/** The Java classpath for ZOOKEEPER_HOME. @throws {NotRunError} if that directory does not exist */
export function installedZooKeeper(): string {
  const { ZOOKEEPER_HOME = '' } = process.env
  if (existsSync(ZOOKEEPER_HOME)) return jarsOf(ZOOKEEPER_HOME)
  throw new NotRunError('ZOOKEEPER_HOME does not point to a directory with the ZooKeeper jars')
}

/** `jars` is a Java classpath. One server runs in standalone mode. Resolves once all servers serve clients. */
export async function startEnsemble(
  context: BenchContext,
  jars: string,
  { servers = 3, javaFlags = ['-Xmx512M'] } = {},
): Promise<Ensemble> {
  const ports = await freePorts(servers * 3)
  const members = Array.from({ length: servers }, (_, i) => {
    const [client = 0, quorum, election] = ports.slice(i * 3, i * 3 + 3)
    return { client, line: `server.${i + 1}=127.0.0.1:${quorum}:${election}` }
  })
  const pids: number[] = []
  for (const [i, { client }] of members.entries()) {
    const data = context.directory(`zookeeper${i + 1}`)
    mkdirSync(data, { recursive: true })
    writeFileSync(join(data, 'myid'), `${i + 1}`)
    const file = join(data, 'zoo.cfg')
    const lines = [
      `dataDir=${data}`,
      'clientPortAddress=127.0.0.1',
      `clientPort=${client}`,
      'tickTime=2000',
      'initLimit=10',
      'syncLimit=5',
      'admin.enableServer=false',
      ...(servers === 1 ? [] : members.map(({ line }) => line)),
    ]
    writeFileSync(file, `${lines.join('\n')}\n`)
    const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain'
    const server = startProgram('java', [...javaFlags, '-cp', jars, main, file])
    // Its output is not read, and a full pipe would block it.
    server.child.stdout?.resume()
    context.defer(() => server.stop('SIGKILL'))
    pids.push(server.pid)
  }
  const deadline = performance.now() + startTimeoutMs
  for (const { client } of members)
    while (!(await isServing(client))) {
      if (performance.now() > deadline)
        throw new Error(`ZooKeeper did not start within ${startTimeoutMs} ms`)
      await sleep(100)
    }
  return { ports: members.map(({ client }) => client), pids }
}

/** Whether the server is standalone, or part of an ensemble that has a leader. */
function isServing(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1', () => socket.write('srvr'))
    let response = ''
    socket.setEncoding('utf8').on('data', (text: string) => {
      response += text
    })
    // A starting server can accept a connection, and then neither respond nor close it.
    socket.setTimeout(probeTimeoutMs, () => socket.destroy())
    socket.on('error', () => {})
    socket.on('close', () => resolve(/^Mode: /m.test(response)))
  })
}
