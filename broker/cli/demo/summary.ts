// The demo's verdicts and its summary. They state what was measured, whether or not it is the expected result.

import type { SwitchComparison } from '../../../client/index.ts'
import { diskMegabytesPerSecond, disksPerNode, initialSpec } from './demo-cluster.ts'
import type { LoadReport } from './order-load.ts'

/** The results of the steps that have finished. */
export interface Findings {
  switched?: Pick<SwitchComparison, 'from' | 'to' | 'before' | 'after'>
  killed?: { readonly node: string; readonly ackGapMsMax: number }
}

export const emulation =
  `The disks: ` +
  `each node has ${disksPerNode} directories that sync at most ${diskMegabytesPerSecond} MB/s each.`

/** Smaller ratios are within the noise of a short measurement. */
const significantRatio = 1.1

/** Compares the records per second before and after a switch from the spec `from`. */
export function verdictOf(from: string, before: number, after: number): string {
  if (before === 0 || after === 0)
    return 'No result: no records were acked on one side of the switch.'
  const change = `${(after / before).toFixed(2)}× the throughput`
  const durability = from === initialSpec ? ', with the same durability' : ''
  return after / before >= significantRatio
    ? `Gain: ${change}${durability}.`
    : `No gain on this machine: ${change}. \`logloom log advise\` looks for the bottleneck.`
}

export function formatRecords(report: LoadReport): string {
  const { acked, lost, duplicated, reordered, errors, unread, expired, redelivered } = report
  const faults = `${lost} lost, ${duplicated} duplicated, ${reordered} reordered, ${errors} client errors`
  const caveats = [
    [unread, 'not verified, as the consumer has not read them yet'],
    [expired, 'not verified, as retention deleted them before the consumer read them'],
    [redelivered, 'stored once, but delivered again'],
  ] as const
  return [
    `${formatCount(acked)} acked: ${faults}`,
    ...caveats.flatMap(([count, text]) => (count > 0 ? `${formatCount(count)} ${text}` : [])),
  ].join('; ')
}

export function formatSummary({ switched, killed }: Findings, load: LoadReport): string {
  const lines: string[] = []
  if (switched !== undefined) {
    const [before, after] = [switched.before.recordsPerSecond, switched.after.recordsPerSecond]
    const rates = `from ${formatCount(before)} to ${formatCount(after)} records/s`
    lines.push(
      `Switch    ${switched.from} to ${switched.to}: ${rates}.`,
      `          ${verdictOf(switched.from, before, after)}`,
    )
  }
  if (killed !== undefined)
    lines.push(
      `Failure   kill -9 of ${killed.node}: at most ${killed.ackGapMsMax} ms between two acks.`,
    )
  lines.push(`Records   ${formatRecords(load)}.`, `Emulated  ${emulation}`)
  return `\nSummary\n${lines.map(line => `  ${line}\n`).join('')}`
}

export function formatCount(n: number): string {
  return Math.round(n).toLocaleString('en-US')
}
