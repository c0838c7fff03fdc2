// `logloom cluster …`: describes, adds and removes cluster nodes.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import type { Admin, ClusterNodeStatus, DrainStatus } from '../../../client/index.ts'
import { describeLoss } from '../../../wire/text/node-removal.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { adviseStriping } from '../../../wire/text/striping-advice.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { withBroker } from '../base/broker-client.ts'
import { failureOf, warn } from '../base/failure.ts'
import { examples, type GlobalOptions, globalsOf, subcommandFactory } from '../base/options.ts'
import { printStderr, writeJson, writeResult, writeText } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { formatLogDirsByNode } from './log-dir-table.ts'
import { warnIfStale } from './stale-warning.ts'

const progressIntervalMs = 2000

export function addClusterCommand(program: Command): void {
  const cluster = program.command('cluster').description('manage cluster nodes')
  const add = subcommandFactory(cluster)
  add(
    'describe',
    'show the nodes and the log placement, as seen by this broker',
    'describe',
    'describe --format json',
  ).action((_, command: Command) => describe(globalsOf(command)))
  add('add', 'allow a node to join; then start it with --join', 'add n4 ws://10.0.0.4:5740')
    .argument('<node>', 'node id, as given to --node')
    .argument('<peer-url>', 'peer listener of the node: ws://HOST:PORT')
    .action((node: string, peerUrl: string, _, command: Command) =>
      addNode(node, peerUrl, globalsOf(command)),
    )
  cluster
    .command('remove')
    .description('move the replicas of a node to the others, and remove it')
    .argument('<node>', 'node id from `logloom cluster describe`')
    .addOption(new Option('--cancel', 'stop draining the node, and keep it').conflicts('force'))
    .option('--force', 'remove it at once, even if segments lose their quorum or their last copy')
    .addHelpText(
      'after',
      `
A running node is drained first, and stops by itself at the end. A node that is
down is removed at once. After an interruption the drain continues; run the
command again to complete it.
${examples('logloom cluster remove n4', 'logloom cluster remove n4 --cancel')}`,
    )
    .action((node: string, o: { cancel?: true; force?: true }, command: Command) =>
      o.cancel
        ? cancel(node, globalsOf(command))
        : remove(node, o.force === true, globalsOf(command)),
    )
}

function addNode(node: string, peerUrl: string, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const admin = client.admin()
    await admin.addNode(node, peerUrl)
    if (format === 'json') await writeJson({ node, peerUrl })
    else await writeText(`${node} can now join: start it with --join and the cluster's secret\n`)
    const warning = await stripingWarning(admin, node)
    if (warning !== undefined) warn(warning, format)
  })
}

/** Never rejects: the node has been added, whatever happens here. */
async function stripingWarning(admin: Admin, node: string): Promise<string | undefined> {
  try {
    const [{ nodes }, log] = await Promise.all([admin.describeCluster(), admin.describeLog()])
    const advice = adviseStriping(log.segments.at(-1)?.spec, nodes)
    return (
      advice && `${advice.reason}: once ${node} is up, run \`logloom log switch ${advice.spec}\``
    )
  } catch (error) {
    return `could not check whether the log's spec suits the larger cluster: ${failureOf(error).message}`
  }
}

async function remove(node: string, force: boolean, { url, format }: GlobalOptions): Promise<void> {
  const { removeNode } = await import('./remove-node.ts')
  const { wasDrained, losses } = await removeNode({
    node,
    force,
    urls: url.split(','),
    withAdmin: (each, work) => withBroker(each, client => work(client.admin())),
    clock: { now: () => performance.now(), sleep: ms => sleep(ms) },
    onProgress: createDrainReporter(format),
  })
  const advice = wasDrained ? 'its machine can be wiped' : 'stop it if it is still running'
  const lines = [`removed ${node}; ${advice}`, ...losses.map(describeLoss)]
  await writeResult(format, force ? { node, losses } : { node }, `${lines.join('\n')}\n`)
}

/** Prints whole lines, because a drain can take hours and often runs in a script. */
function createDrainReporter(format: GlobalOptions['format']): (status: DrainStatus) => void {
  let last = { text: '', at: Number.NEGATIVE_INFINITY }
  return status => {
    const { node, segments, bytes, problem } = status
    const left = `${pluralize(segments, 'segment')} left${bytes > 0 ? `, ${formatBytes(bytes)} to copy` : ''}`
    const text = `draining ${node}: ${left}${problem === undefined ? '' : `; ${problem}`}`
    if (text === last.text || performance.now() - last.at < progressIntervalMs) return
    last = { text, at: performance.now() }
    printStderr(`${format === 'json' ? JSON.stringify(status) : text}\n`)
  }
}

function cancel(node: string, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const status = await client.admin().cancelDrain(node)
    await writeResult(format, status, `${node} stays in the cluster, and is not being drained\n`)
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
      return writeJson({ nodes, segment: last?.index ?? null, placement, lostCopies, lagging })
    }
    if (nodes.length === 0) {
      return writeText('this is a standalone broker, not part of a cluster\n')
    }
    const hasTopology = nodes.some(({ rack, labels }) => rack ?? labels)
    const rows = nodes.map(node => {
      const sequencers = placement.filter(text => text.startsWith(`${node.node}@`)).length
      const replicas = placement.filter(text => serversOf(text).includes(node.node)).length
      return [
        node.node + (node.self ? ' *' : ''),
        formatState(node),
        node.url ?? null,
        node.version ?? null,
        sequencers,
        replicas,
        ...(hasTopology ? [node.rack ?? null, node.labels?.join() ?? null] : []),
      ]
    })
    const header = ['NODE', 'STATE', 'CLIENT URL', 'VERSION', 'SEQUENCERS', 'REPLICAS']
    if (hasTopology) header.push('RACK', 'LABELS')
    await writeText(
      formatTable(header, rows) +
        formatLogDirsByNode(nodes) +
        formatConditions(nodes) +
        formatDisks(nodes) +
        formatBadLinks(nodes),
    )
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

function formatState({ joining, up, draining, condition = 'down' }: ClusterNodeStatus): string {
  if (joining) return 'joining'
  if (!up) return condition === 'down' ? 'down' : 'unreachable'
  return draining ? 'draining' : 'up'
}

/** The running nodes that are not healthy; empty if there are none. */
function formatConditions(nodes: readonly ClusterNodeStatus[]): string {
  const rows = nodes.flatMap(({ node, condition = 'healthy' }) =>
    condition === 'healthy' || condition === 'down' ? [] : [[node, condition]],
  )
  return rows.length === 0 ? '' : `\n${formatTable(['NODE', 'CONDITION'], rows)}`
}

/** The nodes whose disks are not healthy; empty if there are none. */
function formatDisks(nodes: readonly ClusterNodeStatus[]): string {
  const rows = nodes.flatMap(({ node, disk = 'healthy' }) =>
    disk === 'healthy' ? [] : [[node, disk]],
  )
  return rows.length === 0 ? '' : `\n${formatTable(['NODE', 'DISK'], rows)}`
}

/** The slow and broken links between running nodes; empty if there are none. */
function formatBadLinks(nodes: readonly ClusterNodeStatus[]): string {
  const down = nodes.flatMap(({ node, condition }) => (condition === 'down' ? node : []))
  const rows = nodes.flatMap(({ node, links = [] }) =>
    links
      .filter(({ to, state }) => state !== 'up' && !down.includes(to))
      .map(({ to, state, latencyMs = null, error = null }) => [node, to, state, latencyMs, error]),
  )
  return rows.length === 0
    ? ''
    : `\n${formatTable(['FROM', 'TO', 'LINK', 'LATENCY MS', 'ERROR'], rows)}`
}

/** Extracts the log servers from `sequencer@incarnation;server@store,server@store`. */
function serversOf(placement: string): readonly string[] {
  const [, servers = ''] = placement.split(';')
  return servers.split(',').map(server => server.split('@')[0] ?? '')
}
