// A cluster on loopback whose emulated disks can hang, fill up or slow down, with an SDK producer on each node.

import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, connect } from '../../client/index.ts'
import { decodePlacement, type NativePlacement } from '../../loglets/native/placement.ts'
import { type Cluster, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import type { DiskFault } from '../emulate/disks.ts'
import { SaturatingLoad } from '../links/saturating-load.ts'

export interface DiskClusterOptions {
  readonly nodes: number
  readonly spec: string
  /** MB/s of each disk. */
  readonly diskMb: number
  /** The log directories of each node. Default: none, so the data directory has the replicas. */
  readonly logDirs?: number
  /** A built checkout of another version. */
  readonly checkout?: string | undefined
}

export class DiskCluster {
  readonly processes: Cluster
  readonly load: SaturatingLoad
  /** For each node, its data directory and then its log directories. */
  readonly directories: readonly (readonly string[])[]
  private readonly faultsFile: string

  private constructor(
    processes: Cluster,
    load: SaturatingLoad,
    directories: DiskCluster['directories'],
    faultsFile: string,
  ) {
    this.processes = processes
    this.load = load
    this.directories = directories
    this.faultsFile = faultsFile
  }

  /** The context stops the cluster and its clients. */
  static async start(context: BenchContext, options: DiskClusterOptions): Promise<DiskCluster> {
    const { nodes, spec, diskMb, logDirs = 0, checkout } = options
    const faultsFile = join(context.directory('faults'), 'faults.json')
    writeFileSync(faultsFile, '{}')
    const directories = Array.from({ length: nodes }, () =>
      Array.from({ length: 1 + logDirs }, () => context.directory('disk')),
    )
    const nodeOptions = directories.map(([data = '', ...others]) => ({
      data,
      args: others.length === 0 ? [] : ['--log-dirs', others.join()],
      env: {
        BENCH_DISKS: [data, ...others].join(),
        BENCH_DISKS_MB: String(diskMb),
        BENCH_DISKS_FAULTS: faultsFile,
      },
    }))
    const processes = await startCluster(context, spec, nodeOptions, checkout)
    // A hung disk would block a graceful shutdown.
    context.defer(() => processes.stop('SIGKILL'))
    const connectTo = async (node: string): Promise<Client> => {
      const client = await connect(processes.urls[Number(node.slice(1)) - 1] as string)
      context.defer(() => client.close())
      return client
    }
    const names = directories.map((_, i) => `n${i + 1}`)
    const load = await SaturatingLoad.connect({ connect: connectTo }, names, names.at(-1))
    context.defer(() => load.stop())
    return new DiskCluster(processes, load, directories, faultsFile)
  }

  /** Replaces the faults of all disks. The keys are `directories`. */
  setFaults(faults: Readonly<Record<string, DiskFault>>): void {
    writeFileSync(`${this.faultsFile}.tmp`, JSON.stringify(faults))
    renameSync(`${this.faultsFile}.tmp`, this.faultsFile)
  }

  /** As the last node sees it. */
  async openSegment(): Promise<{
    readonly index: number
    readonly leaves: readonly NativePlacement[]
  }> {
    const { segments } = await this.load.client.admin().describeLog()
    const { index = 0, placement = [] } = segments.at(-1) ?? {}
    return { index, leaves: placement.map(decodePlacement) }
  }

  /** Whether the node has a replica or a sequencer of the open segment. */
  async isUsed(name: string): Promise<boolean> {
    const { leaves } = await this.openSegment()
    return leaves.some(({ sequencer, servers }) =>
      [sequencer, ...servers].some(({ node }) => node === name),
    )
  }
}
