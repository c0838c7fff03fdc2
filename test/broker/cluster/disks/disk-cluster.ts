// A cluster on loopback whose emulated disks can hang, fill up or slow down, with an SDK producer on each node.

import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { nodeEnv } from '../../../../broker/cli/start/node-flags.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { decodePlacement, type NativePlacement } from '../../../../loglets/native/placement.ts'
import { LocalCluster } from '../../../harness/cluster.ts'
import { SaturatingLoad } from '../../../harness/load/saturating-load.ts'
import type { DiskFault } from '../../../harness/preload/disks.ts'
import { withEmulatedDisks, withParent } from '../../../harness/processes.ts'
import { cliPath } from '../../../support/broker-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

export interface DiskClusterOptions {
  readonly nodes: number
  readonly spec: string
  /** MB/s of each disk. */
  readonly diskMb: number
  /** The log directories of each node. Default: none, so the data directory has the replicas. */
  readonly logDirs?: number
}

export class DiskCluster {
  readonly processes: LocalCluster
  readonly load: SaturatingLoad
  /** For each node, its data directory and then its log directories. */
  readonly directories: readonly (readonly string[])[]
  private readonly faultsFile: string

  private constructor(
    processes: LocalCluster,
    load: SaturatingLoad,
    directories: DiskCluster['directories'],
    faultsFile: string,
  ) {
    this.processes = processes
    this.load = load
    this.directories = directories
    this.faultsFile = faultsFile
  }

  /** The cluster and its clients stop when the test ends. */
  static async start(options: DiskClusterOptions): Promise<DiskCluster> {
    const { nodes, spec, diskMb, logDirs = 0 } = options
    const root = temporaryDirectory()
    const faultsFile = join(root, 'faults.json')
    writeFileSync(faultsFile, '{}')
    const processes = await LocalCluster.prepare(root, nodes)
    // A hung disk would block a graceful shutdown.
    onTestFinished(() => processes.stop('SIGKILL'))
    const { names, urls } = processes
    const directories = names.map(name =>
      Array.from({ length: 1 + logDirs }, (_, i) => join(root, `${name}-disk-${i}`)),
    )
    for (const directory of directories.flat()) mkdirSync(directory)
    const starts = directories.map(([data = '', ...others], i) =>
      processes.startNode(i, {
        cli: cliPath,
        data,
        args: ['--loglet', spec, ...(logDirs === 0 ? [] : ['--log-dirs', others.join()])],
        preload: [withParent, withEmulatedDisks],
        env: {
          ...nodeEnv,
          BENCH_DISKS: [data, ...others].join(),
          BENCH_DISKS_MB: String(diskMb),
          BENCH_DISKS_FAULTS: faultsFile,
        },
      }),
    )
    await Promise.all(starts)
    const connectTo = async (node: string): Promise<Client> => {
      const client = await connect(urls[names.indexOf(node)] as string)
      onTestFinished(() => client.close())
      return client
    }
    const load = await SaturatingLoad.connect({ connect: connectTo }, names, names.at(-1))
    onTestFinished(() => load.stop())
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
