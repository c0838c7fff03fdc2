// Reports and observations of a lightly loaded node, which the tests vary.

import type { Layout, Observation } from '../../../../../broker/core/load/bottleneck/observation.ts'
import {
  type NodeUsage,
  summarizeUsage,
  type UsageReport,
} from '../../../../../broker/core/load/bottleneck/usage.ts'
import { WriteMeter } from '../../../../../broker/core/load/bottleneck/write-meter.ts'

export function makeReport(atMs: number, fields: Partial<UsageReport> = {}): UsageReport {
  return {
    ...new WriteMeter().totals,
    run: 1,
    atMs,
    machine: 'm',
    cores: 4,
    activeMs: atMs / 20,
    runnableMs: 0,
    cpuMs: atMs / 20,
    timers: 0,
    lateMs: 0,
    fetchedBytes: 0,
    dirs: [],
    peers: [],
    ...fields,
  }
}

/** A broker on its own machine, whose producers wait for their acks. */
export function makeNode(node: string, fields: Partial<NodeUsage> = {}): NodeUsage {
  const writes = {
    writeRate: 1e6,
    writeMs: 400,
    writesInFlight: 50,
    waitShare: 0.9,
    steadyWaitShare: 0.9,
  }
  return {
    ...summarizeUsage(node, [makeReport(0), makeReport(1000)]),
    machine: node,
    ...writes,
    ...fields,
  }
}

/** Stripe `i` has its sequencer on node `first + i`, and its replicas on the nodes from there on. */
export function makeLayout(
  spec: string,
  { nodes = 1, stripes = 1, replicas = 1, first = 0 } = {},
): Layout {
  const name = (i: number): string => `n${(first + i) % nodes}`
  return {
    spec,
    waitsForSync: !spec.includes('sync='),
    stripes: Array.from({ length: stripes }, (_, i) => ({
      sequencer: name(i),
      servers: Array.from({ length: replicas }, (_, j) => name(i + j)),
    })),
  }
}

export function observe(
  layout: Layout,
  nodes: readonly NodeUsage[],
  fields: Partial<Observation> = {},
): Observation {
  return {
    layout,
    nodes,
    isSaturated: true,
    isRateConstant: false,
    appendMs: 400,
    isMirrored: false,
    ...fields,
  }
}
