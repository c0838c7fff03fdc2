// `logloom cluster …`: describes, adds and removes cluster nodes.

import type { Command } from 'commander'
import { withBroker } from '../base/broker-client.ts'
import { examples, type GlobalOptions, globalsOf } from '../base/options.ts'
import { writeJson, writeResult, writeText } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { warnIfStale } from './log-command.ts'
import { formatLogDirsByNode } from './log-dir-table.ts'

export function addClusterCommand(program: Command): void {
  const cluster = program.command('cluster').description('manage cluster nodes')
  cluster
    .command('describe')
    .description('show the nodes and the log placement, as seen by this broker')
    .addHelpText(
      'after',
      examples('logloom cluster describe', 'logloom cluster describe --format json'),
    )
    .action((_, command: Command) => describe(globalsOf(command)))
  cluster
    .command('add')
    .description('allow a node to join; then start it with --join')
    .argument('<node>', 'node id, as given to --node')
    .argument('<peer-url>', 'peer listener of the node: ws://HOST:PORT')
    .addHelpText('after', examples('logloom cluster add n4 ws://10.0.0.4:5740'))
    .action((node: string, peerUrl: string, _, command: Command) =>
      add(node, peerUrl, globalsOf(command)),
    )
  cluster
    .command('remove')
    .description('remove a node, whether it is up or down')
    .argument('<node>', 'node id from `logloom cluster describe`')
    .addHelpText('after', examples('logloom cluster remove n4'))
    .action((node: string, _, command: Command) => remove(node, globalsOf(command)))
}

function add(node: string, peerUrl: string, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    await client.admin().addNode(node, peerUrl)
    if (format === 'json') await writeJson({ node, peerUrl })
    else
      await writeText(
        `${node} can now join: start it with --join and the same secret and cluster id\n`,
      )
  })
}

function remove(node: string, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    await client.admin().removeNode(node)
    await writeResult(format, { node }, `removed ${node}; stop it if it is still running\n`)
  })
}

function describe({ url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const { nodes, lostCopies = [], lagging = [] } = await client.admin().describeCluster()
    const log = await client.admin().describeLog()
    warnIfStale(log, { url, format })
    const { segments } = log
    const last = segments.at(-1)
    const placement = last?.directories === undefined ? (last?.placement ?? []) : []
    if (format === 'json') {
      await writeJson({ nodes, segment: last?.index ?? null, placement, lostCopies, lagging })
      return
    }
    if (nodes.length === 0) {
      await writeText('this is a standalone broker, not part of a cluster\n')
      return
    }
    const rows = nodes.map(node => {
      const sequencers = placement.filter(text => text.startsWith(`${node.node}@`)).length
      const replicas = placement.filter(text => serversOf(text).includes(node.node)).length
      return [
        node.node + (node.self ? ' *' : ''),
        node.joining ? 'joining' : node.up ? 'up' : 'down',
        node.url ?? null,
        node.version ?? null,
        sequencers,
        replicas,
      ]
    })
    const header = ['NODE', 'STATE', 'CLIENT URL', 'VERSION', 'SEQUENCERS', 'REPLICAS']
    await writeText(formatTable(header, rows) + formatLogDirsByNode(nodes))
    const behind = lagging.map(segment => [segment.index, segment.nodes.join(', ')])
    if (behind.length > 0)
      await writeText(`\n${formatTable(['SEGMENT', 'NOT IN SYNC ON'], behind)}`)
    if (lostCopies.length === 0) return
    const lost = lostCopies.map(({ index, copies, wanted, gone }) => [
      index,
      `${copies} of ${wanted}`,
      gone.join(', '),
    ])
    await writeText(`\n${formatTable(['SEGMENT', 'REPLICAS', 'LOST ON'], lost)}`)
  })
}

/** Extracts the log servers from `sequencer@incarnation;server@store,server@store`. */
function serversOf(placement: string): readonly string[] {
  const [, servers = ''] = placement.split(';')
  return servers.split(',').map(server => server.split('@')[0] ?? '')
}
