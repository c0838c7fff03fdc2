// Nodes of this release and the last one trim the log together, and start from each other's checkpoints. Once the level
// is finalized, checkpoints become incremental.
//
// Areas: broker/core/state/checkpoints, broker/core/engine/checkpoints

import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readManifest } from '../../../broker/core/state/checkpoints/manifest.ts'
import { type Client, connect } from '../../../client/index.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { connected, dump } from '../../support/broker/core/snapshot/dump.ts'
import { cliPath, runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { withRelease } from './releases.ts'

const partitions = 16
/** Their offset metadata makes the state 2 MB. A state below 1 MiB is always checkpointed in full. */
const groups = 32

it('nodes start from the checkpoints of either release, and from incremental ones after the upgrade', () =>
  withRelease('0.3.0', ({ cli: oldCli }) =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(directory, 3, { cli: oldCli })
      const client = await connect(cluster.urls)
      try {
        await upgrade(new Nodes(directory, cluster, client), oldCli)
      } finally {
        await client.close()
        await cluster.close()
      }
    }),
  ))

async function upgrade(nodes: Nodes, oldCli: string): Promise<void> {
  await nodes.fill()

  // Old, old, new.
  await nodes.restart(2, cliPath)
  await nodes.writeAndTrim(2)
  await nodes.rebuild(2, cliPath, 'state')

  // Old, new, new.
  await nodes.restart(1, cliPath)
  await nodes.writeAndTrim(0)
  await nodes.rebuild(0, oldCli, 'state')

  // A node is rolled back, and reads the checkpoint that it wrote with this release.
  await nodes.writeAndTrim(1)
  await nodes.rebuild(1, oldCli, 'state/store')
  for (const node of [0, 1, 2]) expect(await nodes.dataFiles(node)).toEqual([])

  await nodes.restart(1, cliPath)
  await nodes.restart(0, cliPath)
  await until(async () => {
    await nodes.writeAndTrim(1)
    return (await nodes.dataFiles(0)).length > 0
  })
  await nodes.writeAndTrim(1)
  await nodes.rebuild(2, cliPath, 'state')
  const downloaded = await nodes.dataFiles(2)
  expect(downloaded.length).toBeGreaterThan(1)

  // The downloaded checkpoint is the base of the node's next one.
  await nodes.writeAndTrim(2)
  expect(await nodes.dataFiles(2)).toContain(downloaded.at(-1))
  await nodes.rebuild(2, cliPath, 'state/store')
}

class Nodes {
  private readonly directory: string
  private readonly cluster: ClusterOfProcesses
  private readonly client: Client
  private rounds = 0

  constructor(directory: string, cluster: ClusterOfProcesses, client: Client) {
    this.directory = directory
    this.cluster = cluster
    this.client = client
  }

  async fill(): Promise<void> {
    await this.client.admin().createTopic('t', { partitions })
    const offsets = Array.from({ length: partitions }, (_, partition) => ({
      topic: 't',
      partition,
      offset: 0,
      metadata: 'm'.repeat(4000),
    }))
    await connected(this.url(0), async connection => {
      for (let i = 0; i < groups; i++)
        await connection.call('commitOffsets', { group: `g${i}`, offsets })
    })
  }

  /** Writes two batches to each partition, and has `node` trim the log between them. */
  async writeAndTrim(node: number): Promise<void> {
    await this.writeRound()
    await connected(this.url(node), async connection => {
      const { tail } = await connection.call('describeLog')
      await this.writeRound()
      expect(await connection.call('trimLog', { lsn: tail, force: true })).toMatchObject({
        trim: tail,
      })
    })
  }

  /** Restarts a node without the directory `removed`. It must then serve the same data as the others. */
  async rebuild(node: number, cli: string, removed: 'state' | 'state/store'): Promise<void> {
    await this.restart(node, cli, removed)
    const source = removed === 'state' ? 'loaded' : 'rebuilt'
    expect(this.cluster.stderr(node)).toContain(`state ${source} from a checkpoint`)
    const [own, other] = await Promise.all(
      [node, (node + 1) % 3].map(each => connected(this.url(each), dump)),
    )
    expect(own).toEqual(other)
    expect(Object.keys(own?.groups ?? {})).toHaveLength(groups)
    const retained = { start: this.rounds - 1, end: this.rounds }
    expect(own?.topics.t?.dumped).toMatchObject(Array.from({ length: partitions }, () => retained))
  }

  async restart(node: number, cli: string, removed?: string): Promise<void> {
    await this.cluster.kill(node, 'SIGTERM')
    if (removed !== undefined) rmSync(this.path(node, removed), { recursive: true })
    await this.cluster.startNode(node, cli)
    const { code, stdout } = await runCli(['health', '--wait', '30', '--url', this.url(node)])
    expect(code, stdout).toBe(0)
  }

  /** The data files of the node's newest checkpoint, oldest first. Format 1 has none. */
  async dataFiles(node: number): Promise<readonly string[]> {
    const dir = this.path(node, 'state/checkpoints')
    const names = readdirSync(dir).filter(name => name.endsWith('.ckpt'))
    const manifest = await readManifest(nodeDisk(dir), names.sort().at(-1) as string)
    return manifest?.files.map(({ name }) => name) ?? []
  }

  private async writeRound(): Promise<void> {
    const value = String(this.rounds++)
    const producer = this.client.producer()
    await producer.sendBatch(
      Array.from({ length: partitions }, (_, partition) => ({ topic: 't', partition, value })),
    )
    await producer.close()
  }

  private url(node: number): string {
    return this.cluster.urls[node] as string
  }

  private path(node: number, name: string): string {
    return join(this.directory, this.cluster.names[node] as string, 'data', name)
  }
}
