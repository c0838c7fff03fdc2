// What a node tells the others about its links in each heartbeat: its row of the cluster's link matrix.

import type { Message, MessageValue, NodeId } from '../../../loglets/ports/net.ts'
import { type LinkState, type LinkStatus, linkStates } from '../../../wire/responses/links.ts'
import { type DiskReport, parseDiskReport } from '../disks/disk-report.ts'
import { asList, asMap, asNumber, strings } from './report-fields.ts'

export type Suspicion = {
  readonly node: NodeId
  /** Its recent failures. */
  readonly failures: number
  /** How much longer it must stay healthy. */
  readonly remainingMs: number
}

export type Traffic = {
  /** The node's recent peak, in its busier direction. */
  readonly bytesPerSecond: number
  /** The recent mean of what it has received from each other node. */
  readonly bytesPerSecondFrom: Readonly<Record<NodeId, number>>
}

export type LinkReport = Traffic & {
  readonly links: readonly LinkStatus[]
  /** See probation.ts for these two. */
  readonly suspects: readonly Suspicion[]
  readonly returning: readonly NodeId[]
  /** The loglets whose sequencers run on the node and can commit. */
  readonly sequencing: readonly string[]
  readonly disk?: DiskReport
  /** Set if the node is shutting down, which is not a failure. */
  readonly isStopping?: boolean
}

export function isTwoWay(state: LinkState | undefined): boolean {
  return state === 'up' || state === 'slow'
}

/** Reads the report in a heartbeat. */
export function parseLinkReport({ network }: Message): LinkReport {
  const { links, suspects, returning, sequencing, disk, isStopping } = asMap(network)
  return {
    links: asList(links).flatMap(parseLink),
    ...parseTraffic(asMap(network)),
    suspects: asList(suspects).flatMap(parseSuspicion),
    returning: strings(returning),
    sequencing: strings(sequencing),
    ...(disk !== undefined && { disk: parseDiskReport(disk) }),
    isStopping: isStopping === true,
  }
}

function parseTraffic({ bytesPerSecond, bytesPerSecondFrom }: Message): Traffic {
  const rates = Object.entries(asMap(bytesPerSecondFrom))
  return {
    bytesPerSecond: asNumber(bytesPerSecond),
    bytesPerSecondFrom: Object.fromEntries(rates.map(([node, rate]) => [node, asNumber(rate)])),
  }
}

function parseLink(value: MessageValue): readonly LinkStatus[] {
  const { to, state: name, roundTripMs, bestRoundTripMs, latencyMs, failures, error } = asMap(value)
  const state = linkStates.find(each => each === name)
  if (typeof to !== 'string' || state === undefined) return []
  return [
    {
      to,
      state,
      ...(typeof roundTripMs === 'number' && { roundTripMs }),
      ...(typeof bestRoundTripMs === 'number' && { bestRoundTripMs }),
      ...(typeof latencyMs === 'number' && { latencyMs }),
      ...(typeof failures === 'number' && { failures }),
      ...(typeof error === 'string' && { error }),
    },
  ]
}

function parseSuspicion(value: MessageValue): readonly Suspicion[] {
  const { node, failures, remainingMs } = asMap(value)
  const isValid =
    typeof node === 'string' && typeof failures === 'number' && typeof remainingMs === 'number'
  return isValid ? [{ node, failures, remainingMs }] : []
}
