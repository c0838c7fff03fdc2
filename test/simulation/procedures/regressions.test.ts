// Faults that the `procedures` scenario found, as fixed sequences of steps: a seed's steps change with the scenario.

import { expect, it } from 'vitest'
import { snapshotDirectory } from '../operator/sim-directory.ts'
import { runServices } from '../service/service-cluster.ts'
import { World } from '../world.ts'
import { meetingMsMax } from './acks.ts'
import { recover } from './advice.ts'
import { addNode, switchLog } from './commands.ts'
import { Context } from './context.ts'
import type { Host } from './host.ts'
import { Site } from './site.ts'

async function onCluster(size: number, run: (site: Site) => Promise<void>): Promise<void> {
  const world = new World(1)
  const site = new Site(new Context(world), size)
  await runServices(world, async () => {
    for (const _ of site.founders) site.install({ peers: site.founders })
    await recover(site)
    await run(site)
  })
}

async function addHealthyNode(site: Site): Promise<Host> {
  expect(await addNode(site, site.nextName)).toBe(true)
  const host = site.install({ peers: [...site.names, site.nextName], join: true })
  await recover(site)
  return host
}

function hasDiverged(host: Host): boolean {
  return host.reports().some(({ source, code }) => source === 'exit' && code === 'LOG_DIVERGED')
}

it('stops a founder that was rolled back to the time when it was alone, once it meets its cluster', () =>
  onCluster(1, async site => {
    const { acks, context } = site
    const founder = site.pick()
    const backup = await snapshotDirectory(founder.machine.directory)
    const others = [await addHealthyNode(site), await addHealthyNode(site)]
    await Promise.all(site.hosts.map(host => host.stop('SIGKILL')))
    await site.replaceDirectory(founder, 'roll back', backup)
    acks.exempt.add(founder.name)
    founder.start()
    expect(await context.waitFor(10_000, () => founder.isServing)).toBe(true)

    for (const host of others) host.start()
    expect(await context.waitFor(meetingMsMax, () => hasDiverged(founder))).toBe(true)
    expect(others.filter(hasDiverged)).toEqual([])
  }))

it('stops the two absent nodes of four, once the other two have accepted a loss', () =>
  onCluster(4, async site => {
    const { acks, context } = site
    const [lagging, restored, ...absent] = site.hosts as [Host, Host, ...Host[]]
    const backup = await snapshotDirectory(restored.machine.directory)
    await lagging.stop('SIGKILL')
    await context.clock.sleep(1000)
    expect(await switchLog(site)).toBe(true)
    await Promise.all(site.hosts.map(host => host.stop('SIGKILL')))
    await site.replaceDirectory(restored, 'roll back', backup)
    acks.onUndeclaredRollback([])
    restored.flags = { ...restored.flags, assumeLoss: true }
    for (const host of [lagging, restored]) host.start()
    expect(await context.waitFor(30_000, () => restored.isServing)).toBe(true)

    for (const host of absent) host.start()
    expect(await context.waitFor(meetingMsMax, () => absent.every(hasDiverged))).toBe(true)
  }))
