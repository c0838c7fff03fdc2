// Faults that the `procedures` scenario found, as fixed sequences of steps: a seed's steps change with the scenario.

import { expect, it } from 'vitest'
import { nativeLeaves } from '../../../broker/cluster/repair/leaves.ts'
import { type Chain, lastSegment } from '../../../loglets/chain.ts'
import { temporaryErrors } from '../operator/sim-commands.ts'
import { copyDirectory, type SimDirectory, snapshotDirectory } from '../operator/sim-directory.ts'
import { runServices } from '../service/service-cluster.ts'
import { World } from '../world.ts'
import { meetingMsMax } from './acks.ts'
import { followAdvice, recover, recoverAndCheck } from './advice.ts'
import { addNode, switchLog } from './commands.ts'
import { Context } from './context.ts'
import { cutLinks } from './faults.ts'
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

function findSequencer(site: Site): Host {
  const [leaf] = nativeLeaves(lastSegment(site.pick().machine.log?.chain as Chain))
  return site.hosts.find(({ name }) => name === leaf?.sequencer.node) as Host
}

/** Returns the survivor, the node to restore and the third one. */
function pickTwoOfThree(site: Site): readonly [Host, Host, Host] {
  const third = findSequencer(site)
  const [restored, survivor] = site.hosts.filter(host => host !== third) as [Host, Host]
  return [survivor, restored, third]
}

async function restoreWithLoss(site: Site, host: Host, backup: SimDirectory): Promise<void> {
  await site.replaceDirectory(host, 'restore', await copyDirectory(backup, site.context.rng))
  host.flags = { ...host.flags, assumeLoss: true }
  site.acks.isLossAllowed = true
  host.start()
}

async function expectAcceptedLoss(site: Site, hosts: readonly Host[]): Promise<void> {
  await followAdvice(site, 'serving nodes', () => hosts.every(({ isServing }) => isServing))
  for (const host of hosts)
    expect(host.reports().map(({ code }) => code)).toContain('LOSS_ACCEPTED')
}

function findCut({ machine }: Host): number | undefined {
  return machine.log?.chain.segments.find(({ discarded }) => discarded)?.discarded?.from
}

function hasDiverged(host: Host): boolean {
  return host.reports().some(({ source, code }) => source === 'exit' && code === 'LOG_DIVERGED')
}

it('stops a founder that was rolled back to the time when it was alone, once it meets a member', () =>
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

    others[0]?.start()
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

it('lets an empty founder that lists only itself rejoin, although the members start a moment later', () =>
  onCluster(1, async site => {
    const founder = site.pick()
    await addHealthyNode(site)
    await addHealthyNode(site)
    await Promise.all(site.hosts.map(host => host.stop('SIGKILL')))
    await site.replaceDirectory(founder, 'wipe')
    founder.start()
    await site.context.clock.sleep(1500)
    await recoverAndCheck(site)
    expect(site.context.steps.filter(step => step.includes('exits with'))).toEqual([])
  }))

it('acknowledges no write at a reused offset when a loss is accepted with a sequencer that was cut off', () =>
  onCluster(3, async site => {
    const { acks, context } = site
    const sequencer = findSequencer(site)
    const restored = site.pick(sequencer)
    const backup = await snapshotDirectory(restored.machine.directory)
    await recoverAndCheck(site)
    const reconnect = cutLinks(site, sequencer)
    // The sequencer still waits for a quorum when its links return.
    const onAck = acks.beginWrite(sequencer.name, 'pending')
    const connection = await site.client.connect(sequencer.name)
    const records = [{ topic: 'records', partition: 0, value: 'pending' }]
    void context.strict.call('write', temporaryErrors, async () => {
      const { offsets } = await connection.request('publish', { records })
      onAck(offsets[0]?.offset as number)
    })
    await context.clock.sleep(3000)
    await site.pick(sequencer, restored).stop('SIGKILL')
    await site.replaceDirectory(restored, 'roll back', backup)
    restored.flags = { ...restored.flags, assumeLoss: true }
    acks.isLossAllowed = true
    reconnect()
    restored.start()
    expect(await context.waitFor(30_000, () => restored.isServing)).toBe(true)
    await recoverAndCheck(site)
    expect(context.states.has('a record was lost with a jump and a finding')).toBe(true)
  }))

it('waits for the absent node if only it and a restored one had the last records', () =>
  onCluster(3, async site => {
    const { context } = site
    const sequencer = findSequencer(site)
    const restored = site.pick(sequencer)
    const behind = site.pick(sequencer, restored)
    const backup = await copyDirectory(restored.machine.directory, context.rng)
    await behind.stop('SIGKILL')
    await context.clock.sleep(3000)
    await Promise.all(site.hosts.map(host => host.stop('SIGKILL')))
    await site.replaceDirectory(restored, 'restore', backup)
    for (const host of [behind, restored]) host.start()
    expect(await context.waitFor(10_000, () => behind.isServing)).toBe(false)
    await recoverAndCheck(site)
  }))

it('keeps a node stopped that was starting on a full disk when a rollback cut off its state', () =>
  onCluster(3, async site => {
    const { acks, context } = site
    const sequencer = findSequencer(site)
    const restored = site.pick(sequencer)
    const witness = site.pick(sequencer, restored)
    const backup = await snapshotDirectory(restored.machine.directory)
    await context.clock.sleep(1000)
    const { disk } = witness.machine
    disk.otherBytes = disk.freeBytes
    await context.clock.sleep(1000)
    await witness.stop('SIGTERM')
    await Promise.all([sequencer, restored].map(host => host.stop('SIGKILL')))
    await site.replaceDirectory(restored, 'roll back', backup)
    acks.onUndeclaredRollback([witness.name])
    for (const host of [witness, restored]) host.start()
    expect(await context.waitFor(10_000, () => hasDiverged(witness))).toBe(true)

    disk.otherBytes = 0
    sequencer.start()
    expect(await context.waitFor(10_000, () => witness.isServing)).toBe(false)
    await recoverAndCheck(site)
  }))

it.each([
  { survivorIs: 'restarted', lacks: 'the open segment' },
  { survivorIs: 'restarted', lacks: 'a sealed segment too' },
  { survivorIs: 'running', lacks: 'the open segment' },
  { survivorIs: 'running', lacks: 'a sealed segment too' },
  { survivorIs: 'killed after the acceptance', lacks: 'the open segment' },
  { survivorIs: 'restarted', lacks: 'only a sealed segment' },
])(
  'keeps the state of a survivor that is $survivorIs, and whose full disk lacks entries of $lacks',
  ({ survivorIs, lacks }) =>
    onCluster(3, async site => {
      const { context } = site
      const [survivor, restored, third] = pickTwoOfThree(site)
      const backup = await snapshotDirectory(restored.machine.directory)
      const { disk } = survivor.machine
      disk.otherBytes = disk.freeBytes
      await context.clock.sleep(2000)
      if (lacks !== 'the open segment') expect(await switchLog(site)).toBe(true)
      if (lacks !== 'only a sealed segment') await context.clock.sleep(1000)
      await Promise.all([restored, third].map(host => host.stop('SIGKILL')))
      const applied = survivor.machine.node?.broker.applied as number
      if (survivorIs === 'restarted') await survivor.stop('SIGTERM')
      disk.otherBytes = 0
      survivor.start()
      await restoreWithLoss(site, restored, backup)
      if (survivorIs === 'killed after the acceptance') {
        while (findCut(restored) === undefined) await context.clock.sleep(1)
        await survivor.stop('SIGKILL')
        survivor.start()
      }
      await expectAcceptedLoss(site, [survivor, restored])
      expect(findCut(survivor)).toBeGreaterThanOrEqual(applied)
      await recoverAndCheck(site)
    }),
)

it('cuts the log at the first entry after the newest state that no reachable replica has', () =>
  onCluster(3, async site => {
    const { context } = site
    const [survivor, restored, third] = pickTwoOfThree(site)
    const backup = await snapshotDirectory(restored.machine.directory)
    const { disk, state } = survivor.machine.directory
    survivor.machine.disk.otherBytes = survivor.machine.disk.freeBytes
    await context.clock.sleep(2000)
    expect(await switchLog(site)).toBe(true)
    const { start } = lastSegment(survivor.machine.log?.chain as Chain)
    await context.clock.sleep(1000)
    await Promise.all([restored, third].map(host => host.stop('SIGKILL')))
    await survivor.stop('SIGKILL')
    survivor.machine.disk.otherBytes = 0
    await Promise.all([state.clear(), disk.remove('state')])
    survivor.start()
    await restoreWithLoss(site, restored, backup)
    await expectAcceptedLoss(site, [survivor, restored])
    expect(findCut(survivor)).toBeLessThan(start)
    await recoverAndCheck(site)
  }))
