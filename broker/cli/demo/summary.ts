// The demo's summary. It states what was measured, whether or not it is the expected result.

import type { SwitchComparison } from '../../../client/index.ts'
import { describeVerdict } from '../../../wire/text/switch-verdict.ts'
import { diskMegabytesPerSecond, disksPerNode, initialSpec } from './demo-cluster.ts'
import type { LoadReport } from './order-load.ts'

/** The results of the steps that have finished. */
export interface Findings {
  switched?: SwitchComparison
  killed?: { readonly node: string; readonly ackGapMsMax: number }
}

export const emulation =
  `The disks: ` +
  `each node has ${disksPerNode} directories that sync at most ${diskMegabytesPerSecond} MB/s each.`

/** The broker's verdict, and what it means for the demo. */
export function verdictOf(
  comparison: Pick<SwitchComparison, 'from' | 'verdict' | 'complete'>,
): string {
  const { summary, reason } = describeVerdict(comparison)
  if (comparison.verdict?.outcome !== 'gain')
    return `Verdict: ${summary}: ${reason}. \`logloom log advise\` looks for the bottleneck.`
  const durability = comparison.from === initialSpec ? ', with the same durability' : ''
  return `Verdict: ${summary} in records per second${durability}.`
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
      `          ${verdictOf(switched)}`,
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
