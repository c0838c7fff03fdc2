// Chooses the node for the only sequencer of a new segment, while a link is saturated. Pure.
//
// A sequencer normally runs on the broker that makes the switch. If that broker receives most of the writes, it must
// then send each of them to all other replicas, whereas it would send them to another sequencer only once.

import type { NodeId } from '../../../../loglets/ports/net.ts'
import { maxBy } from '../../../../wire/statistics.ts'
import type { Assessment } from './advise.ts'
import { estimateGain, nearlyBest } from './gain.ts'
import type { Layout } from './observation.ts'

/** Undefined if the default is nearly as good as any. `place` returns the layout with a preferred sequencer. */
export function chooseSequencer(
  { bottleneck, observation }: Assessment,
  place: (sequencer?: NodeId) => Layout,
): NodeId | undefined {
  if (observation === undefined || bottleneck.resource !== 'link') return undefined
  const usual = place()
  if (usual.stripes.length !== 1) return undefined
  const estimate = (layout: Layout): number =>
    estimateGain(observation, bottleneck, layout).gain.low
  const choices = observation.nodes.map(({ node }) => ({ node, gain: estimate(place(node)) }))
  const best = maxBy(choices, ({ gain }) => gain)
  return best !== undefined && estimate(usual) < nearlyBest * best.gain ? best.node : undefined
}
