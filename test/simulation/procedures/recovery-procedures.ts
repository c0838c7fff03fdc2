// The procedures of docs/operate/recover-cluster.md: nodes lose their directories, and start empty or restored.
//
// A majority of empty nodes never starts while the others are down. It cannot tell that from a new cluster, and would
// outnumber the intact nodes when they return, so the manual forbids it.

import { copyDirectory, type SimDirectory, snapshotDirectory } from '../operator/sim-directory.ts'
import { meetingMsMax } from './acks.ts'
import { followAdvice, recoverAndCheck } from './advice.ts'
import { switchLog } from './commands.ts'
import { crashSoon, cutLinks, takeOffline } from './faults.ts'
import type { Host } from './host.ts'
import type { Site } from './site.ts'

/** How long restored nodes take to continue without the absent ones. */
const acceptanceMsMax = 6500

const restoreKinds = [
  { kind: 'a copy', isCopy: true, isDeclared: false },
  { kind: 'a copy with --assume-loss', isCopy: true, isDeclared: true },
  { kind: 'a rollback with --assume-loss', isCopy: false, isDeclared: true },
  { kind: 'a rollback', isCopy: false, isDeclared: false },
] as const

/** A node loses its disk. Its service restarts it with the old flags, or the operator updates them first. */
export async function wipe(site: Site, host = site.pick()): Promise<void> {
  const { acks, context } = site
  const { clock, rng } = context
  const others = site.hosts.filter(each => each !== host)
  const absent = rng.pick([[], [], [site.pick(host)], others])
  const hasOldFlags = rng.chance(0.6)
  const mayFound = hasOldFlags && host.flags.join !== true && host.flags.peers.length === 1
  await site.replaceDirectory(host, `wipe ${host.name}`)
  await Promise.all(absent.map(each => each.stop()))
  if (!hasOldFlags) host.flags = { peers: site.names, join: rng.chance(0.5) }
  // While all other nodes are down, nothing tells a founder with an empty directory that it once had a cluster.
  const isUndetectable = mayFound && others.every(({ isStarted }) => !isStarted)
  if (isUndetectable) acks.exempt.add(host.name)
  await clock.latency(3000)
  host.start()
  context.count(mayFound ? 'a wiped founder lists only itself' : 'a node was wiped')
  if (rng.chance(0.25)) await crashSoon(site, host, 2500)
  await clock.latency(6000)
  if (isUndetectable) await meetOthers(site, host)
}

/** A node is restored from a backup, while the nodes that have the latest writes may be down. */
export async function restore(site: Site, backups: Map<Host, SimDirectory>): Promise<void> {
  const { acks, context } = site
  const { clock, rng } = context
  const host = site.pick()
  const first = rng.chance(0.3) ? backups.get(host) : undefined
  const backup = first ?? (await backUp(site, host))
  const lagging = rng.chance(0.75) ? site.pick(host) : undefined
  const bringBack = lagging && (await takeOffline(site, lagging))
  await clock.latency(2000)
  if (rng.chance(0.4)) await switchLog(site)
  await clock.latency(3000)

  const absent = site.hosts.filter(each => each !== host && each !== lagging && rng.chance(0.7))
  const how = rng.pick(['SIGTERM', 'SIGKILL', 'SIGKILL', 'cut'] as const)
  const reconnects = how === 'cut' ? absent.map(each => cutLinks(site, each)) : []
  await Promise.all(how === 'cut' ? [host.stop()] : [host, ...absent].map(each => each.stop(how)))
  const { kind, isCopy, isDeclared } = rng.pick(restoreKinds)
  const directory = await (isCopy ? copyDirectory(backup, rng) : snapshotDirectory(backup))
  const step = `restore the ${first ? 'first' : 'latest'} backup of ${host.name} as ${kind}`
  await site.replaceDirectory(host, step, directory)
  context.count(`restored ${kind}`)
  if (isDeclared) assumeLoss(site, host)
  // No node can detect this before a witness returns, and only one that has stopped gracefully is sure to know.
  else if (!isCopy)
    acks.onUndeclaredRollback(how === 'SIGTERM' ? absent.map(({ name }) => name) : [])
  // A backup from the time when the node was the whole cluster names no other node to wait for.
  const wasAlone = first !== undefined && site.founders.length === 1
  const isUnreachable = absent.length + (lagging ? 2 : 1) === site.hosts.length
  const isUndetectable = wasAlone && (isUnreachable || !(isCopy || isDeclared))
  if (isUndetectable) acks.exempt.add(host.name)

  bringBack?.()
  host.start()
  await Promise.all([
    rng.chance(0.25) && crashSoon(site, site.pick(...absent), acceptanceMsMax),
    // The absent nodes may return just as the others give up on them.
    rng.chance(0.3)
      ? clock.latency(2000).then(() => clock.sleep(acceptanceMsMax - 2000))
      : context.waitFor(8000, () => host.isServing).then(() => clock.latency(3000)),
  ])
  for (const reconnect of reconnects) reconnect()
  if (isUndetectable) await meetOthers(site, host)
  await recoverAndCheck(site)
  removeLossFlags(site)
}

/** "Two of three data directories are lost", with a backup. */
export async function loseTwoOfThree(site: Site): Promise<void> {
  const { context } = site
  const { clock, rng } = context
  const survivor = site.pick()
  const restored = site.pick(survivor)
  const third = site.pick(survivor, restored)
  const backup = await backUp(site, restored)
  if (rng.chance(0.5)) await survivor.stop()
  if (rng.chance(0.4)) await switchLog(site)
  await clock.latency(3000)
  // The operator may be wrong about the third directory, whose machine then boots again later.
  const isThirdLost = rng.chance(0.6)
  await Promise.all([
    site.replaceDirectory(restored, `wipe ${restored.name}`),
    isThirdLost ? site.replaceDirectory(third, `wipe ${third.name}`) : third.stop('SIGKILL'),
  ])
  if (isThirdLost && survivor.isStarted && rng.chance(0.4)) {
    context.count('two empty nodes were restarted by their services')
    for (const host of [restored, third]) host.start()
    await clock.latency(8000)
    await site.replaceDirectory(third, `wipe ${third.name}`)
  }
  await Promise.all(site.hosts.map(host => host.stop()))
  const copy = await copyDirectory(backup, rng)
  await site.replaceDirectory(restored, `restore the backup of ${restored.name} as a copy`, copy)
  for (const host of [survivor, restored]) {
    assumeLoss(site, host)
    host.start()
    await clock.latency(1500)
  }
  if (rng.chance(0.2)) await crashSoon(site, site.pick(third), acceptanceMsMax)
  await followAdvice(site, 'two serving nodes', () => survivor.isServing && restored.isServing)
  context.count('two of three directories were recovered')
  await clock.latency(3000)
  if (isThirdLost) third.flags = { peers: site.names, join: true }
  await recoverAndCheck(site)
  removeLossFlags(site)
}

/** Starts the other nodes. Soon afterwards, the node must no longer acknowledge writes to a second log. */
async function meetOthers({ acks, context, hosts }: Site, host: Host): Promise<void> {
  for (const each of hosts) each.start()
  context.count('a second log has met the cluster')
  await context.clock.sleep(meetingMsMax)
  acks.exempt.delete(host.name)
}

/** Takes a snapshot of the directory, and lets the clients write on. */
async function backUp({ context }: Site, host: Host): Promise<SimDirectory> {
  context.step(`back up ${host.name}`)
  const backup = await snapshotDirectory(host.machine.directory)
  await context.clock.latency(2000)
  return backup
}

function assumeLoss({ acks }: Site, host: Host): void {
  host.flags = { ...host.flags, assumeLoss: true }
  acks.isLossAllowed = true
}

/** The manual's last step, which the operator may forget. */
function removeLossFlags({ context, hosts }: Site): void {
  if (context.rng.chance(0.3)) return
  for (const host of hosts) host.flags = { ...host.flags, assumeLoss: false }
}
