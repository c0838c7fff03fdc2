// The procedures of docs/operate/cluster.md, "Add, replace and remove nodes". Each may be interrupted, retried or
// abandoned, and may leave the cluster unhealthy.

import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { addNode, cancelRemoval, remove } from './commands.ts'
import { crashSoon } from './faults.ts'
import type { Host } from './host.ts'
import type { Site } from './site.ts'

const joinTimeoutMs = 10_000

/** Adds a node, whose first start may fail. */
export async function add(site: Site): Promise<void> {
  const { context, nextName } = site
  const { rng } = context
  if (!(await addNode(site, nextName))) return
  const host = site.install({ peers: [...site.names, nextName], join: true })
  const fault = rng.pick(['none', 'none', 'crash', 'crash', 'old release', 'member crash'] as const)
  if (fault === 'old release') {
    context.step(`install an older release on ${host.name}`)
    host.machine.releaseLevel = featureLevel - 1
  }
  host.start()
  if (fault === 'member crash') await crashSoon(site, site.pick(host), 2000)
  else if (fault !== 'none' && !(await failFirstStart(site, host))) return
  if (await context.waitFor(joinTimeoutMs, () => host.isServing)) context.count('a node has joined')
}

/** In the guide's order: the new node is added before the lost one is removed. */
export async function replace(site: Site): Promise<void> {
  const { context } = site
  const { clock, rng } = context
  const lost = site.pick()
  await site.abandon(lost, `${lost.name} is lost`)
  await clock.latency(2000)
  await add(site)
  if (rng.chance(0.2)) return
  const [isRemoved] = await Promise.all([
    remove(site, lost.name),
    rng.chance(0.3) && crashSoon(site, site.pick(), 100),
  ])
  if (!isRemoved || rng.chance(0.7)) return
  // The lost machine boots again, with its old directory. Its writer shows whether it serves.
  lost.start()
  context.count('a removed node has returned')
  await clock.latency(6000)
  await lost.stop('SIGKILL')
}

/** Drains and removes a node, which may be down. */
export async function decommission(site: Site): Promise<void> {
  const { context } = site
  const { rng } = context
  const host = site.pick()
  const fault = rng.pick(['none', 'down', 'crash', 'Ctrl-C'] as const)
  if (fault === 'down') await host.stop()
  let [isRemoved] = await Promise.all([
    remove(site, host.name, fault === 'Ctrl-C' ? { timeoutMs: rng.next() * 1000 } : {}),
    fault === 'crash' && crashSoon(site, site.pick(), 1500),
  ])
  const next = isRemoved ? 'done' : rng.pick(['retry', 'cancel', 'abandon'] as const)
  if (next === 'retry') isRemoved = await remove(site, host.name)
  if (next === 'cancel') await cancelRemoval(site, host.name)
  if (isRemoved) await site.abandon(host, `wipe ${host.name}`)
}

/** Kills the newcomer. @returns whether the operator has started it again */
async function failFirstStart(site: Site, host: Host): Promise<boolean> {
  const { context } = site
  const { clock, rng } = context
  await clock.latency(3000)
  site.checkHealth()
  await host.stop('SIGKILL')
  host.machine.releaseLevel = featureLevel
  await clock.latency(1500)
  const mayLoseDirectory = !site.wasHealthy(host) || site.damaged.size < site.tolerance
  const next = mayLoseDirectory ? rng.pick(['kept', 'emptied', 'emptied', 'abandoned']) : 'kept'
  context.count(`the directory of a failed newcomer was ${next}`)
  if (next === 'abandoned') {
    await site.abandon(host, `give up on ${host.name}`)
    return false
  }
  if (next === 'emptied') await site.replaceDirectory(host, `wipe ${host.name}`)
  host.start()
  return true
}
