// Runs a local cluster: one `logloom start` process per node, each with its own directory under --data.
//
// Guarantees: the addresses are printed once all nodes are ready. A node that exits is reported but not restarted, so
// that failures can be tried out. The first SIGINT or SIGTERM shuts all nodes down gracefully, with exit code 0. If all
// nodes exit on their own, the exit code is 1.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { newSigningKey } from '../../applications/verifiable/tlog/checkpoint.ts'
import { makeDirectory } from '../../core/host/make-directory.ts'
import { exitCodes, UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { globalsOf } from '../base/options.ts'
import { type Format, writeJson, writeText } from '../base/output.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { type DevNode, startNode } from './dev-node.ts'
import { probePorts } from './probe-ports.ts'
import { checkVariables } from './unknown-variables.ts'

export interface DevOptions {
  readonly nodes: number
  readonly data: string
  readonly port: number
  readonly zookeeperPort?: number
  readonly loglet?: string
}

/** Offset from a client port to its peer port, as in docs/operate/cluster.md. */
const peerPortOffset = 100

/** Runs `logloom dev` until it is stopped. @throws UsageError, DATA_DIR_UNWRITABLE */
export async function dev(flags: DevOptions, command: Command): Promise<void> {
  const { format } = globalsOf(command)
  for (const [name, warning] of checkVariables(
    { flags: { ...flags }, env: process.env },
    command,
  )) {
    warn(warning, format)
    // Otherwise every node would repeat the warning.
    delete process.env[name]
  }
  const { nodes: count, port, zookeeperPort, loglet } = flags
  const data = makeDirectory(flags.data)
  const secretFile = join(data, 'cluster-secret')
  if (!existsSync(secretFile))
    writeFileSync(secretFile, `${randomBytes(24).toString('base64url')}\n`, { mode: 0o600 })
  const proofKeyFile = join(data, 'proof.key')
  if (!existsSync(proofKeyFile))
    writeFileSync(proofKeyFile, `${newSigningKey()}\n`, { mode: 0o600 })
  const names = Array.from({ length: count }, (_, i) => `n${i + 1}`)
  const peers = await peersOf(names, join(data, 'peers'), port)
  let stopping = false
  const stopped = new Promise<void>(done =>
    onStopSignal(() => {
      stopping = true
      done()
    }),
  )
  const nodes = names.map((node, i) =>
    startNode(
      node,
      {
        node,
        peers,
        'cluster-secret-file': secretFile,
        'proof-key-file': proofKeyFile,
        data: join(data, node),
        port: String(port === 0 ? 0 : port + i),
        ...(zookeeperPort !== undefined && { 'zookeeper-port': String(zookeeperPort + i) }),
        ...(loglet !== undefined && { loglet }),
      },
      format,
      () => stopping,
    ),
  )
  const all = Promise.all(nodes.map(({ ready }) => ready))
  const serving = await Promise.race([all, stopped])
  if (serving !== undefined) await announce(nodes, serving, peers, format)
  await Promise.race([stopped, Promise.all(nodes.map(({ ended }) => ended))])
  if (!stopping) process.exitCode = exitCodes.error
  stopping = true
  for (const { child } of nodes) child.kill('SIGTERM')
  await Promise.all(nodes.map(({ ended }) => ended))
}

async function announce(
  nodes: readonly DevNode[],
  serving: readonly ({ readonly url: string } | undefined)[],
  peers: string,
  format: Format,
): Promise<void> {
  const peerUrls = new Map(peers.split(',').map(peer => peer.split('=') as [string, string]))
  const list = nodes.flatMap(({ node, child }, i) => {
    const url = serving[i]?.url
    return url === undefined ? [] : [{ node, url, pid: child.pid, peerUrl: peerUrls.get(node) }]
  })
  if (list.length === 0) return
  if (format === 'json') {
    await writeJson({ event: 'ready', nodes: list })
    return
  }
  const lines = list.map(
    ({ node, url, pid, peerUrl }) => `ready ${node} ${url} pid=${pid} peers=${peerUrl}\n`,
  )
  await writeText(lines.join(''))
}

/** Returns the peer addresses. They are chosen once and saved, because restarts must reuse them. */
async function peersOf(names: readonly string[], file: string, port: number): Promise<string> {
  if (existsSync(file)) {
    const saved = readFileSync(file, 'utf8').trim()
    const found = saved.split(',').map(peer => peer.split('=')[0])
    if (found.join() === names.join()) return saved
    throw new UsageError(
      `the directory contains a cluster of ${found.length} nodes, not ${names.length}`,
      `use --nodes ${found.length}, or another --data`,
    )
  }
  const preferred = names.map((_, i) => port + peerPortOffset + i)
  const ports =
    (port === 0 ? undefined : await probePorts(preferred)) ?? (await probePorts(names.map(() => 0)))
  const peers = names.map((node, i) => `${node}=ws://127.0.0.1:${ports?.[i]}`).join(',')
  writeFileSync(file, `${peers}\n`)
  return peers
}
