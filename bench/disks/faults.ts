// How soon a saturated cluster leaves a hung, full or slow disk, and what throughput remains. The disks are emulated:
// see emulate/disks.ts.

import { setTimeout as sleep } from 'node:timers/promises'
import { resolveBaseline } from '../compare/baseline.ts'
import { type BenchContext, withContext } from '../context.ts'
import type { DiskFault } from '../emulate/disks.ts'
import type { SaturatingLoad } from '../links/saturating-load.ts'
import { secondsText } from '../links/text.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, number, percent, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { DiskCluster } from './disk-cluster.ts'

interface Params {
  readonly nodes: number
  readonly spec: string
  /** MB/s of each disk. */
  readonly diskMb: number
  /** Names of `faults`, separated by commas. */
  readonly faults: string
  /** The length of each measurement, and of the warm-up before the first. */
  readonly seconds: number
  /** From the fault to the second measurement. */
  readonly settleSeconds: number
  /** A built checkout or a git revision to measure instead of this build, or empty. */
  readonly checkout: string
}

interface Row {
  readonly fault: string
  /** Until the node has no replica and no sequencer of the open segment. Absent if that never happened. */
  readonly leftAfterMs?: number | undefined
  /** MB/s of acked record values. */
  readonly before: number
  readonly after: number
  /** The longest time without an ack for any producer. */
  readonly gapMs: number
  readonly newSegments: number
  readonly failedSends: number
}

interface Result {
  readonly rows: readonly Row[]
}

const faults: Readonly<Record<string, DiskFault>> = {
  none: 1,
  hung: 'hung',
  full: 'full',
  slow: 0.4,
}
const inFlightBytes = 512_000
const pollMs = 250

const short: Params = {
  nodes: 5,
  spec: 'striped:auto:native',
  diskMb: 1.5,
  faults: 'hung,full,slow',
  seconds: 15,
  settleSeconds: 60,
  checkout: '',
}

export const diskFaults = scenario<Params, Result>({
  name: 'scale-disk-faults',
  group: 'scale',
  title: 'A faulty disk',
  isOptIn: true,
  params: {
    tiny: { ...short, nodes: 3, faults: 'slow', seconds: 1, settleSeconds: 1 },
    short,
    full: { ...short, faults: Object.keys(faults).join(), seconds: 30 },
  },
  seconds: p => p.faults.split(',').length * (3 * p.nodes + 3 * p.seconds + p.settleSeconds),
  run: async (p, context) => {
    const checkout = resolveBaseline(p.checkout, context)
    const rows: Row[] = []
    for (const name of p.faults.split(',')) {
      const root = context.directory(name)
      rows.push(await withContext(root, context.tick, own => measure(name, p, checkout, own)))
      context.tick(`measured the fault ${name}`)
    }
    return { rows }
  },
  section,
  printout: ({ rows }, p) => blocks(rowsTable(rows, p), goalsTable(rows, p)),
})

async function measure(
  name: string,
  p: Params,
  checkout: string | undefined,
  context: BenchContext,
): Promise<Row> {
  const fault = faults[name]
  if (fault === undefined)
    throw new RangeError(`faults has ${name}: use ${Object.keys(faults).join(', ')}`)
  const cluster = await DiskCluster.start(context, { ...p, checkout })
  const { load, directories } = cluster
  load.start(inFlightBytes)
  await sleep(p.seconds * 1000)
  const before = await measureThroughput(load, p.seconds)
  const { index, leaves } = await cluster.openSegment()
  const [node = 'n1'] = leaves.flatMap(({ servers }) => servers.map(each => each.node)).sort()
  cluster.setFaults({ [directories[Number(node.slice(1)) - 1]?.[0] as string]: fault })
  const faultAt = performance.now()
  let leftAfterMs: number | undefined
  for (; performance.now() - faultAt < p.settleSeconds * 1000; await sleep(pollMs)) {
    if (leftAfterMs === undefined && !(await cluster.isUsed(node)))
      leftAfterMs = performance.now() - faultAt
  }
  const after = await measureThroughput(load, p.seconds)
  const { gapMs } = load.longestGaps(faultAt)
  const newSegments = (await cluster.openSegment()).index - index
  await load.stop()
  await load.verify()
  return {
    fault: name,
    leftAfterMs,
    before,
    after,
    gapMs,
    newSegments,
    failedSends: load.errors.length,
  }
}

async function measureThroughput(load: SaturatingLoad, seconds: number): Promise<number> {
  const [from, { ackedBytes }] = [performance.now(), load]
  await sleep(seconds * 1000)
  return (load.ackedBytes - ackedBytes) / 1000 / (performance.now() - from)
}

/** The MB/s that healthy disks allow with three replicas. A busy CPU lowers the measured throughput, but not this. */
function limitOf({ diskMb, nodes }: Params): number {
  return (diskMb * nodes) / 3
}

function section({ rows }: Result, p: Params): Section {
  return {
    body: blocks(
      `Each of ${p.nodes} nodes has an SDK producer, and together they saturate the disks. The spec is \`${p.spec}\`.
      **The disks are emulated:** each data directory syncs at most ${p.diskMb} MB/s. Then the disk
      of the node that monitors the placement hangs, reports no free space, or slows down to 40%. The emulation does
      not affect the state store.`,
      `Each row is a single run. The throughput is measured for ${p.seconds} s before the fault, and again from
      ${p.settleSeconds} s after it. With three replicas, healthy disks set a limit of ${number(limitOf(p))} MB/s.
      Without one of them, the cluster can reach ${percent((p.nodes - 1) / p.nodes)} of that. The node has *left* once
      it has neither a replica nor a sequencer of the open segment. The gap is the longest time in which no producer got
      an ack. All acknowledged records were read back.`,
      rowsTable(rows, p),
    ),
  }
}

function rowsTable(rows: readonly Row[], p: Params): string {
  return table(
    [
      'fault',
      'left after, s',
      'MB/s before',
      'MB/s after',
      'share of the limit',
      'gap, s',
      'new segments',
      'failed sends',
    ],
    rows.map(row => [
      row.fault,
      secondsText(row.leftAfterMs),
      number(row.before),
      number(row.after),
      percent(row.after / limitOf(p)),
      secondsText(row.gapMs),
      row.newSegments,
      row.failedSends,
    ]),
  )
}

function goalsTable(rows: readonly Row[], p: Params): string {
  return goalsText(
    rows.map(({ fault, leftAfterMs, after, newSegments }) => {
      if (fault === 'none')
        return { label: 'new segments without a fault', value: newSegments, max: 0 }
      if (fault === 'slow')
        return { label: 'share with a slow disk', value: after / limitOf(p), min: 0.75 }
      return {
        label: `leaving a ${fault} disk, ms`,
        value: leftAfterMs,
        max: 15_000,
        isRequired: true,
      }
    }),
  )
}
