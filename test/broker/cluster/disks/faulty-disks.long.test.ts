// Real processes under a load that saturates their emulated disks, of which one hangs, fills up or slows down.
//
// Areas: loglets/native

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { until } from '../../../support/until.ts'
import { DiskCluster, type DiskClusterOptions } from './disk-cluster.ts'

const waitMs = 90_000
const options = { timeout: 300_000 }
/**
 * For each producer. It saturates the disks with a queue of under half a second. A seal creates replicas with several
 * syncs that each wait in that queue, and gives up after 3 s.
 */
const inFlightBytes = 128_000
const spec = 'striped:auto:native'

/** Runs `work` under load, and then checks that no write has failed and no record is lost. */
async function underLoad(
  shape: Pick<DiskClusterOptions, 'nodes' | 'logDirs'>,
  work: (cluster: DiskCluster) => Promise<void>,
): Promise<void> {
  const cluster = await DiskCluster.start({ ...shape, spec, diskMb: 1 })
  await until(async () => (await cluster.openSegment()).leaves.length === shape.nodes, waitMs)
  cluster.load.start(inFlightBytes)
  await work(cluster)
  await cluster.load.stop()
  expect(cluster.load.errors).toEqual([])
  expect(await cluster.load.verify()).toBeGreaterThan(0)
}

function directoryOf({ directories }: DiskCluster, node: number, index = 0): string {
  return directories[node - 1]?.[index] as string
}

/** The text of a finding on the last node. */
async function findingOf({ processes }: DiskCluster, code: string): Promise<string | undefined> {
  const response = await fetch(`http://${new URL(processes.urls.at(-1) as string).host}/health`)
  const { findings } = (await response.json()) as { findings: { code: string; text: string }[] }
  return findings.find(each => each.code === code)?.text
}

it('the log leaves a disk while it is hung, full or slow, and returns afterwards', options, () =>
  underLoad({ nodes: 5 }, async cluster => {
    const admin = cluster.load.client.admin()
    const cases = [
      [1, 'hung', 'failed'],
      [2, 'full', 'full'],
      [3, 0.4, 'slow'],
    ] as const
    for (const [node, fault, disk] of cases) {
      cluster.setFaults({ [directoryOf(cluster, node)]: fault })
      await until(async () => !(await cluster.isUsed(`n${node}`)), waitMs)
      await admin.sealLog()
      const { leaves } = await cluster.openSegment()
      expect(leaves.map(({ servers }) => servers.length)).toEqual([3, 3, 3, 3])
      // The log also leaves a slow disk if its backlog makes one sync look hung. The probes then find it slow.
      await until(async () => {
        const { nodes } = await admin.describeCluster()
        return nodes.some(each => each.node === `n${node}` && each.disk === disk)
      }, waitMs)
      expect(await cluster.isUsed(`n${node}`)).toBe(false)
      cluster.setFaults({})
      await until(() => cluster.isUsed(`n${node}`), waitMs)
    }
  }),
)

it('without a spare node, health names the disk that limits the log', options, () =>
  underLoad({ nodes: 3 }, async cluster => {
    const { index } = await cluster.openSegment()
    const path = directoryOf(cluster, 2)
    cluster.setFaults({ [path]: 0.4 })
    const finding = await until(() => findingOf(cluster, 'DISK_SLOW'), waitMs)
    expect(finding).toContain(`${path} on node n2, or add a node`)
    expect((await cluster.openSegment()).index).toBe(index)
  }),
)

it('a node moves its replicas from a hung log directory to its other one', options, () =>
  underLoad({ nodes: 3, logDirs: 2 }, async cluster => {
    const { index } = await cluster.openSegment()
    const countReplicas = (): number =>
      readdirSync(join(directoryOf(cluster, 1, 2), 'loglets')).length
    const before = countReplicas()
    cluster.setFaults({ [directoryOf(cluster, 1, 1)]: 'hung' })
    await until(() => countReplicas() === before + 3, waitMs)
    await until(async () => (await cluster.openSegment()).index === index + 1, waitMs)
    // The quorum now needs the replicas of n1.
    cluster.setFaults({
      [directoryOf(cluster, 1, 1)]: 'hung',
      [directoryOf(cluster, 2)]: 'hung',
      [directoryOf(cluster, 2, 1)]: 'hung',
      [directoryOf(cluster, 2, 2)]: 'hung',
    })
    const { ackedBytes } = cluster.load
    await until(() => cluster.load.ackedBytes > ackedBytes + 2_000_000, waitMs)
    cluster.setFaults({})
  }),
)
