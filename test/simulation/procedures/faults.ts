// The faults that accompany a procedure. None of them destroys data.

import type { Host } from './host.ts'
import type { Site } from './site.ts'

/** Makes the disk of a random node hang, fill up or slow down. @returns a function that repairs it */
export function impairDisk(site: Site): () => void {
  const { context } = site
  const { machine, name } = site.pick()
  const { disk } = machine
  const fault = context.rng.pick(['hangs', 'is full', 'is slow'] as const)
  context.step(`the disk of ${name} ${fault}`)
  context.count(`a disk ${fault}`)
  machine.isDiskHung = fault === 'hangs'
  machine.diskSlowdown = fault === 'is slow' ? 20 : 1
  if (fault === 'is full') disk.otherBytes = disk.freeBytes
  return () => {
    context.step(`the disk of ${name} is repaired`)
    machine.isDiskHung = false
    machine.diskSlowdown = 1
    disk.otherBytes = 0
  }
}

/** Kills a node within `delayMsMax`, and restarts it soon afterwards. */
export async function crashSoon({ context }: Site, host: Host, delayMsMax: number): Promise<void> {
  await context.clock.latency(delayMsMax)
  if (!host.isStarted) return
  await host.stop('SIGKILL')
  context.count('a node crashed during a step')
  await context.clock.latency(2000)
  host.start()
}

/** Stops a node or cuts its links, so that it misses writes. @returns a function that brings it back */
export async function takeOffline(site: Site, host: Host): Promise<() => void> {
  if (site.context.rng.chance(0.5)) return cutLinks(site, host)
  await host.stop()
  return () => host.start()
}

/** @returns a function that restores them */
export function cutLinks({ context, peers }: Site, { name }: Host): () => void {
  context.step(`cut the links of ${name}`)
  const reconnect = peers.isolate(name)
  return () => {
    context.step(`restore the links of ${name}`)
    reconnect()
  }
}
