// Setups for each bottleneck. Each limits one resource, so the truth does not depend on what the brokers measure.

import { mkdirSync } from 'node:fs'
import { basename } from 'node:path'
import type { NodeOptions } from '../brokers.ts'
import { run } from '../lab/sandbox.ts'
import type { Load, Shape } from '../load/load.ts'
import { stripedSpec } from '../nodes/result.ts'
import {
  type Brokers,
  diskPaths,
  findPlacement,
  type LoopbackBrokers,
  nodeName,
  partitions,
  type SetupContext,
  startNodes,
  startOnBucket,
  startOnLinks,
  startStandalone,
} from './deployments.ts'
import type { Truth } from './result.ts'

/** Brokers under load. */
export interface Setup {
  readonly brokers: Brokers
  readonly description: string
  /** It is called after the command, because the log may have moved until then. */
  readonly findTruth: () => Truth | Promise<Truth>
  /** The spec that an operator would try without advice. */
  readonly candidate?: string
}

const nativeSpec = 'native,replicas=3'
const stripedFiles = 'striped:auto:file'

export const setups: Readonly<Record<string, (context: SetupContext) => Promise<Setup>>> = {
  'disk-standalone': async context => {
    const { draw } = context
    const [disks, rate, bytes] = [diskPaths('n1', draw(2, 4)), draw(20, 60) / 10, draw(500, 4000)]
    const brokers = await startStandalone(context, onDisks(disks, rate))
    await brokers.startLoad(largeBatches(bytes, { kind: 'closed', callers: draw(48, 96) }))
    return {
      brokers,
      description: `${disks.length} disks of ${rate} MB/s, records of ${bytes} B`,
      findTruth: () => ({ resource: 'disk-bandwidth', directory: findFullest(disks) }),
      candidate: stripedFiles,
    }
  },

  'disk-cluster': async context => {
    const { draw } = context
    const [nodes, disks, rate, bytes] = [draw(3, 5), draw(1, 2), draw(10, 25) / 10, draw(500, 4000)]
    const options = nodeNames(nodes).map(node => onDisks(diskPaths(node, disks), rate))
    const brokers = await startNodes(context, nativeSpec, options)
    await brokers.startLoad(largeBatches(bytes, { kind: 'closed', callers: draw(8, 16) }))
    return {
      brokers,
      description: `${nodes} nodes with ${disks} × ${rate} MB/s of disks, records of ${bytes} B`,
      findTruth: async () => ({
        resource: 'disk-bandwidth',
        nodes: (await findPlacement(brokers)).replicas,
      }),
      candidate: stripedSpec,
    }
  },

  'fsync-standalone': async context => {
    const { draw } = context
    const [disks, ms, callers] = [diskPaths('n1', draw(2, 4)), draw(10, 40), draw(2, 16)]
    const brokers = await startStandalone(context, { ...onDisks(disks), ...slowSyncs(ms) })
    await brokers.startLoad(singleRecords(draw(100, 1000), { kind: 'closed', callers }))
    return {
      brokers,
      description: `${disks.length} disks with syncs of ${ms} ms, ${callers} callers`,
      findTruth: () => ({ resource: 'fsync-latency', directory: findFullest(disks) }),
      candidate: stripedFiles,
    }
  },

  // A quorum does not wait for a single slow replica, so two of the three are slow.
  'fsync-cluster': async context => {
    const { draw } = context
    const [fast, ms, callers] = [nodeName(draw(0, 2)), draw(20, 50), draw(1, 4)]
    const slow = nodeNames(3).filter(node => node !== fast)
    const options = nodeNames(3).map(node => (node === fast ? {} : slowSyncs(ms)))
    const brokers = await startNodes(context, nativeSpec, options)
    await brokers.startLoad(singleRecords(draw(100, 1000), { kind: 'closed', callers }))
    return {
      brokers,
      description: `3 nodes, syncs of ${ms} ms on ${slow.join(' and ')}, ${3 * callers} callers`,
      findTruth: () => ({ resource: 'fsync-latency', nodes: slow }),
      candidate: stripedSpec,
    }
  },

  'link-sequencer': async context => {
    const { draw } = context
    const [nodes, linkKb, inFlightKb] = [draw(4, 6), 50 * draw(14, 28), draw(256, 512)]
    const brokers = await startOnLinks(context, { nodes, spec: nativeSpec, linkKb, inFlightKb })
    return {
      brokers,
      description: `${nodes} nodes on links of ${linkKb} kB/s`,
      findTruth: async () => ({
        resource: 'link',
        nodes: [(await findPlacement(brokers)).sequencer],
      }),
      candidate: stripedSpec,
    }
  },

  'link-broker': async context => {
    const { draw } = context
    const [nodes, linkKb, inFlightKb] = [draw(4, 5), 50 * draw(14, 40), draw(768, 1536)]
    const through = [nodeName(draw(0, nodes - 1))]
    return {
      brokers: await startOnLinks(context, {
        nodes,
        spec: stripedSpec,
        linkKb,
        inFlightKb,
        through,
      }),
      description: `${nodes} striped nodes on links of ${linkKb} kB/s, all writes through ${through.join()}`,
      findTruth: () => ({ resource: 'link', nodes: through }),
      candidate: nativeSpec,
    }
  },

  'link-stripes': async context => {
    const { draw } = context
    const [linkKb, inFlightKb] = [50 * draw(14, 28), draw(768, 1536)]
    const through = [nodeName(draw(0, 2))]
    const setup = { nodes: 3, spec: stripedSpec, linkKb, inFlightKb, through }
    return {
      brokers: await startOnLinks(context, setup),
      description: `3 striped nodes on links of ${linkKb} kB/s, all writes through ${through.join()}`,
      findTruth: () => ({ resource: 'link', nodes: through }),
      candidate: nativeSpec,
    }
  },

  'cpu-standalone': async context => {
    const brokers = await startStandalone(context, onDisks(diskPaths('n1', context.draw(2, 4))))
    const description = await startSmallRequests(context, brokers, 0)
    return { brokers, description, findTruth: () => ({ resource: 'cpu' }), candidate: stripedFiles }
  },

  'cpu-cluster': async context => {
    const index = context.draw(0, 2)
    const brokers = await startNodes(context, nativeSpec, [{}, {}, {}])
    const requests = await startSmallRequests(context, brokers, index)
    return {
      brokers,
      description: `3 nodes, ${requests} on ${nodeName(index)}`,
      findTruth: () => ({ resource: 'cpu', nodes: [nodeName(index)] }),
      candidate: stripedSpec,
    }
  },

  'backend-standalone': context => onSlowBucket(context, 1),
  'backend-cluster': context => onSlowBucket(context, context.draw(2, 3)),

  'producers-standalone': async context => {
    const { draw } = context
    const [disks, rate, percent] = [diskPaths('n1', draw(2, 4)), draw(4, 12), draw(15, 50)]
    const brokers = await startStandalone(context, onDisks(disks, rate))
    const perSecond = (rate * 1e6 * percent) / 100 / batchBytes
    await brokers.startLoad(largeBatches(draw(500, 4000), { kind: 'paced', perSecond }))
    return {
      brokers,
      description: `${disks.length} disks of ${rate} MB/s, a steady load of ${percent}% of one`,
      findTruth: () => ({ resource: 'producers' }),
      candidate: stripedFiles,
    }
  },

  'producers-cluster': async context => {
    const { draw } = context
    const [nodes, perSecond] = [draw(3, 5), draw(30, 120)]
    const brokers = await startNodes(
      context,
      nativeSpec,
      nodeNames(nodes).map(() => ({})),
    )
    await brokers.startLoad(singleRecords(draw(100, 4000), { kind: 'paced', perSecond }))
    return {
      brokers,
      description: `${nodes} nodes, ${perSecond} records per second`,
      findTruth: () => ({ resource: 'producers' }),
      candidate: stripedSpec,
    }
  },
}

const batchBytes = 60_000

/** It has no candidate, because brokers with `--storage` accept only backends. */
async function onSlowBucket(context: SetupContext, count: number): Promise<Setup> {
  const [ms, callers] = [context.draw(50, 150), context.draw(3, 8)]
  const brokers = await startOnBucket(context, count, ms)
  await brokers.startLoad(largeBatches(context.draw(500, 4000), { kind: 'closed', callers }))
  return {
    brokers,
    description: `${count === 1 ? '' : `${count} brokers, `}S3 with a delay of ${ms} ms, ${count * callers} callers`,
    findTruth: () => ({ resource: 'backend' }),
  }
}

/** The requests are encoded in advance, so they cost the broker more than the client. @returns their description */
async function startSmallRequests(
  { draw }: SetupContext,
  brokers: LoopbackBrokers,
  index: number,
): Promise<string> {
  const [bytes, callers] = [draw(50, 400), draw(256, 768)]
  await brokers.startLoad(
    {
      records: { value: 'text', bytes },
      batchRecords: 1,
      partitions,
      shape: { kind: 'closed', callers },
    },
    [{ driver: 'frames', url: brokers.urls[index] as string, hello: true, isPremasked: true }],
  )
  return `${callers} requests of ${bytes} B in flight`
}

function largeBatches(bytes: number, shape: Shape): Omit<Load, 'topic'> {
  return {
    records: { value: 'bytes', bytes },
    batchRecords: Math.round(batchBytes / bytes),
    partitions,
    shape,
  }
}

function singleRecords(bytes: number, shape: Shape): Omit<Load, 'topic'> {
  return { records: { value: 'bytes', bytes }, shape }
}

/** Mounts a file system for each log directory. With a rate, each is an emulated disk. */
function onDisks(paths: readonly string[], megabytesPerSecond?: number): NodeOptions {
  for (const path of paths) {
    mkdirSync(path)
    run(`mount -t tmpfs disk ${basename(path)}`)
  }
  const args = ['--log-dirs', paths.join()]
  if (megabytesPerSecond === undefined) return { args }
  return { args, env: { BENCH_DISKS: paths.join(), BENCH_DISKS_MB: String(megabytesPerSecond) } }
}

function slowSyncs(ms: number): NodeOptions {
  return { env: { BENCH_FSYNC_MS: String(ms) } }
}

function nodeNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => nodeName(i))
}

/** The name of the directory that the log is written to. */
function findFullest(paths: readonly string[]): string {
  const names = paths.map(path => basename(path))
  const sizes = names.map(name => Number.parseInt(run(`du -s ${name}`), 10))
  return names[sizes.indexOf(Math.max(...sizes))] as string
}
