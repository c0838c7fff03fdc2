// The cases of main.ts, and what must hold after each. Their faults are in faults.ts.

import { fullLinkBytesPerSecond, isOverload } from './faults.ts'
import type { Trial, TrialResult } from './trial.ts'

export interface Case extends Trial {
  /** The most new segments. A failover may need a second one, while the nodes' views of the links differ. */
  readonly segmentsMax: number
  /** Whether every other node runs the last release. */
  readonly isMixed?: true
}

/** Cases run in pairs, so neighbors take about equally long. */
export const cases: readonly Case[] = [
  { fault: 'dead', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'dead', system: 'striped', nodes: 5, role: 'leader', segmentsMax: 2 },
  { fault: 'silent', system: 'striped', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'silent', system: 'native', nodes: 5, role: 'leader', segmentsMax: 2 },
  { fault: 'inbound', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'inbound', system: 'striped', nodes: 5, role: 'leader', segmentsMax: 2 },
  { fault: 'outbound', system: 'striped', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'outbound', system: 'native', nodes: 5, role: 'follower', segmentsMax: 0 },
  { fault: 'firewall', system: 'striped', nodes: 3, role: 'follower', segmentsMax: 2 },
  { fault: 'firewall', system: 'native', nodes: 5, role: 'leader', segmentsMax: 2 },
  { fault: 'no-dial', system: 'striped', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'mtu', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'dropped-flow', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'dropped-flow', system: 'striped', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'returns', system: 'native', nodes: 3, role: 'follower', segmentsMax: 0 },
  { fault: 'silent', system: 'native', nodes: 3, role: 'leader', segmentsMax: 3, isMixed: true },
  { fault: 'returns-and-dies', system: 'native', nodes: 3, role: 'follower', segmentsMax: 0 },
  { fault: 'returns-and-dies', system: 'striped', nodes: 3, role: 'follower', segmentsMax: 3 },
  { fault: 'slow', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'slow', system: 'striped', nodes: 5, role: 'follower', segmentsMax: 2 },
  { fault: 'starved', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'lossy', system: 'striped', nodes: 3, role: 'follower', segmentsMax: 4 },
  { fault: 'flaps', system: 'striped', nodes: 3, role: 'follower', segmentsMax: 4 },
  { fault: 'flaps', system: 'native', nodes: 3, role: 'leader', segmentsMax: 2 },
  { fault: 'full-links', system: 'native', nodes: 5, role: 'leader', segmentsMax: 0 },
  { fault: 'full-links', system: 'striped', nodes: 5, role: 'leader', segmentsMax: 0 },
]

/** After these faults, the victim may rightly have a sequencer. */
const tolerable: readonly Trial['fault'][] = ['returns', 'dropped-flow', 'lossy']

/** The expectations that the result does not meet. */
export function findViolations(
  { fault, segmentsMax }: Case,
  result: TrialResult,
): readonly string[] {
  const { others, own, final, connectionTimeouts, linkBytesPerSecond } = result
  if (typeof final === 'string') return [`the cluster can be inspected (${final})`]
  const isVictimUsable = isOverload(fault) || tolerable.includes(fault)
  const expectations: Readonly<Record<string, boolean>> = {
    'no record is lost or duplicated': final.lost === 0 && final.duplicates === 0,
    'the healthy nodes are available': final.unavailable.length === 0,
    'their clients write without errors': others.isWriting && others.errors.length === 0,
    "the victim's client writes": own.isWriting,
    [`there are at most ${segmentsMax} new segments`]: final.reconfigurations <= segmentsMax,
    'the victim has no sequencer': isVictimUsable || !final.isVictimLeader,
    ...(fault === 'full-links' && {
      'a link is busy': linkBytesPerSecond > fullLinkBytesPerSecond / 2,
      'no connection times out': connectionTimeouts === 0,
    }),
  }
  return Object.keys(expectations).filter(expectation => !expectations[expectation])
}
