// Brings the cluster back to `ok` by doing only what its nodes advise: in their findings, in the error of a failed
// start, and in the warnings of a start that waits.

import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { checkEqual } from '../service/checks.ts'
import { StalledError } from '../world.ts'
import type { StoredRecord } from './acks.ts'
import { addNode, remove } from './commands.ts'
import type { Host, Report } from './host.ts'
import type { Site } from './site.ts'

/** Returns the action that the report asks for, if it is possible. */
type Rule = (site: Site, host: Host, report: Report) => (() => Promise<unknown>) | undefined

/** Ends a run: after a majority was lost, only a trim leads to `ok`, and that would discard intact records too. */
export class PositionsLostError extends Error {}

const recoveryMsMax = 90_000
/** How long the operator waits for `ok` before each action. */
const actionIntervalMs = 4000
const readAttemptsMax = 10

/** The first rule that matches a report wins. */
const rules: readonly Rule[] = [
  (site, host, { code }) =>
    code === 'NODE_REMOVED' ? () => site.abandon(host, `${host.name} has left`) : undefined,
  (_, host, { source, code }) =>
    source === 'exit' && code === 'UNSUPPORTED_VERSION' ? () => upgradeNode(host) : undefined,
  (site, _, { text }) => {
    const host = site.hosts.find(({ name }) => text.startsWith(`upgrade node ${name}:`))
    return host && (() => upgradeNode(host))
  },
  (site, host, { source, text }) =>
    source === 'exit' && text.includes('move the directory state out')
      ? () => rebuildState(site, host)
      : undefined,
  (site, host, { source, code }) =>
    source !== 'log' && (code === 'LOG_DIVERGED' || code === 'DATA_DIR_FOREIGN')
      ? () => rejoinEmpty(site, host)
      : undefined,
  // docs/operate/recover-cluster.md, "A disk was rolled back".
  (site, host, { source, code }) =>
    source === 'exit' && code === 'LOG_LOST' ? () => rebuildState(site, host) : undefined,
  (site, _, { text }) => {
    const [, node] = /`logloom cluster remove (\w+)` if it will not come back/.exec(text) ?? []
    return node === undefined || site.names.includes(node) ? undefined : () => remove(site, node)
  },
  (site, host, { text }) =>
    text.includes(`logloom cluster add ${host.name}`) ? () => addAgain(site, host) : undefined,
  (site, host, { text }) =>
    text.includes('start this node with --join, and the current members')
      ? () => rejoin(site, host)
      : undefined,
  // A broker reports this until its restart, once it has read a lost position.
  ({ acks }, host, { source, code }) =>
    source === 'health' && code === 'LOG_CORRUPT' && acks.isLossAllowed
      ? () => restartNode(host)
      : undefined,
  // A `cluster add` that has failed may have taken effect.
  (site, _, { text }) =>
    text.startsWith(`start node ${site.nextName} with --join`) ? () => addSpare(site) : undefined,
  (site, host, { text }) => {
    const [, node] = /^start node (\w+) with --join/.exec(text) ?? []
    const isAbandoned = node !== undefined && !site.names.includes(node)
    return isAbandoned ? () => remove(site, node, { via: host.name }) : undefined
  },
  (site, _, { text }) =>
    /add a (node|log server)/.test(text) && site.hosts.every(({ isServing }) => isServing)
      ? () => addSpare(site)
      : undefined,
]

/** Starts the nodes that are down, and follows the advice. @throws StalledError, InvariantError */
export async function recover(site: Site): Promise<void> {
  const { context } = site
  const { clock } = context
  for (const host of site.hosts) {
    if (host.isStarted) continue
    host.start()
    await clock.latency(1500)
  }
  await followAdvice(site, 'ok', () => site.checkHealth())
  const ok = `(${site.names.join()} are ok)`
  if (context.steps.at(-1)?.endsWith(ok) !== true) context.step(ok)
}

/** Follows the advice until the goal is reached. @throws StalledError */
export async function followAdvice(
  site: Site,
  goal: string,
  isReached: () => boolean,
): Promise<void> {
  const { context } = site
  const deadline = context.clock.now() + recoveryMsMax
  while (!(await context.waitFor(actionIntervalMs, isReached))) {
    if (context.clock.now() > deadline) {
      if (context.states.has('procedure: two of three') && site.hosts.every(advisesTrim))
        throw new PositionsLostError()
      throw new StalledError(`the advice does not lead to ${goal}`)
    }
    await findAction(site)?.()
  }
}

/** Recovers the cluster, and checks the records on each node. @throws StalledError, InvariantError */
export async function recoverAndCheck(site: Site): Promise<void> {
  const { clock } = site.context
  for (let attempt = 0; attempt < readAttemptsMax; attempt++) {
    await recover(site)
    // A read may find a loss, and the nodes then advise more.
    if (await checkRecords(site)) return recover(site)
    await clock.sleep(1000)
  }
  throw new StalledError('all nodes are ok, but one cannot write or read')
}

export async function upgradeNode(host: Host): Promise<void> {
  await host.stop('SIGTERM')
  host.machine.releaseLevel = featureLevel
  host.start()
}

function advisesTrim(host: Host): boolean {
  return host.isServing && host.reports().some(({ text }) => text.includes('`logloom log trim'))
}

async function restartNode(host: Host): Promise<void> {
  await host.stop('SIGTERM')
  host.start()
}

function findAction(site: Site): (() => Promise<unknown>) | undefined {
  const left = site.hosts.find(({ machine }) => machine.isRemoved)
  if (left !== undefined) return () => site.abandon(left, `${left.name} has left`)
  const reports = site.hosts.flatMap(host => host.reports().map(report => ({ host, report })))
  for (const rule of rules) {
    for (const { host, report } of reports) {
      const action = rule(site, host, report)
      if (action === undefined) continue
      site.context.step(`(${host.name} advises: ${report.code} ${report.text.slice(0, 100)})`)
      site.context.count(`followed the advice of ${report.code}`)
      return action
    }
  }
  return undefined
}

async function rejoinEmpty(site: Site, host: Host): Promise<void> {
  await site.replaceDirectory(host, `move the directory of ${host.name} aside`)
  host.flags = { peers: site.names, join: true }
  host.start()
}

async function rebuildState({ context }: Site, host: Host): Promise<void> {
  await host.stop()
  context.step(`move the state of ${host.name} aside`)
  const { disk, state } = host.machine.directory
  await Promise.all([state.clear(), disk.remove('state')])
  await disk.syncDir('.')
  host.start()
}

async function addAgain(site: Site, host: Host): Promise<void> {
  await addNode(site, host.name)
  await rejoin(site, host)
}

async function rejoin(site: Site, host: Host): Promise<void> {
  await host.stop()
  host.flags = { ...host.flags, peers: site.names, join: true }
  host.start()
}

async function addSpare(site: Site): Promise<void> {
  if (!(await addNode(site, site.nextName))) return
  site.install({ peers: [...site.names, site.nextName], join: true }).start()
}

/** Whether all nodes could write and read. @throws InvariantError if their records differ, or some are missing */
async function checkRecords({ acks, clients, hosts }: Site): Promise<boolean> {
  const checkLog = acks.beginRead()
  let previous: readonly StoredRecord[] = []
  for (const { name } of hosts) {
    const records = await clients.writeAndRead(name)
    if (records === undefined) return false
    const differing = previous.findIndex(
      ({ offset, value }, i) => offset !== records[i]?.offset || value !== records[i]?.value,
    )
    checkEqual(`two histories: a record on ${name}`, records[differing], previous[differing])
    previous = records
  }
  await checkLog(previous)
  return true
}
