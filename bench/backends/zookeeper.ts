// Runs a three-server ZooKeeper ensemble from its jars, with production durability.

import { mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BenchContext } from '../context.ts'
import { freePorts } from '../free-port.ts'
import { startProgram } from '../processes.ts'

const servers = 3
const startTimeoutMs = 60_000

/** `jars` is a Java classpath. @returns each server's `HOST:PORT`, once all of them serve clients */
export async function startEnsemble(
  context: BenchContext,
  jars: string,
): Promise<readonly string[]> {
  const ports = await freePorts(servers * 3)
  const members = Array.from({ length: servers }, (_, i) => {
    const [client, quorum, election] = ports.slice(i * 3, i * 3 + 3)
    return { client, line: `server.${i + 1}=127.0.0.1:${quorum}:${election}` }
  })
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
      ...members.map(({ line }) => line),
    ]
    writeFileSync(file, `${lines.join('\n')}\n`)
    const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain'
    const server = startProgram('java', ['-Xmx512M', '-cp', jars, main, file])
    // Its output is not read, and a full pipe would block it.
    server.child.stdout?.resume()
    context.defer(() => server.stop('SIGKILL'))
  }
  const deadline = performance.now() + startTimeoutMs
  for (const { client = 0 } of members)
    while (!(await isServing(client))) {
      if (performance.now() > deadline)
        throw new Error(`ZooKeeper did not start within ${startTimeoutMs} ms`)
      await sleep(100)
    }
  return members.map(({ client }) => `127.0.0.1:${client}`)
}

/** Whether the server is part of an ensemble that has a leader. */
function isServing(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1', () => socket.write('srvr'))
    let response = ''
    socket.setEncoding('utf8').on('data', (text: string) => {
      response += text
    })
    socket.on('error', () => {})
    socket.on('close', () => resolve(/^Mode: /m.test(response)))
  })
}
