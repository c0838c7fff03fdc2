// Tells the operator which link is at fault, from the reports of all nodes (docs/operate/network-faults.md).

import type { NodeId } from '../../../loglets/ports/net.ts'
import type { LinkStatus } from '../../../wire/responses/links.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import { confirmedMarginMs } from './link-monitor.ts'
import type { LinkView } from './link-view.ts'

/** The links of a node that starts or fails are incomplete for a moment. */
const brokenMsMin = 3000
const linksShown = 8

/** `peerUrls` has the nodes that have joined. One that is down has its own finding. */
export function linkFindings(
  view: LinkView,
  peerUrls: ReadonlyMap<NodeId, string>,
): readonly Finding[] {
  const running = [...peerUrls.keys()].filter(node => view.condition(node) !== 'down').sort()
  const links = running
    .flatMap((a, i) => running.slice(i + 1).map(b => [a, b] as const))
    .flatMap(([a, b]) => brokenLink(view, a, b, peerUrls) ?? slowLink(view, a, b) ?? [])
    .sort((a, b) => Number(a.level === 'note') - Number(b.level === 'note'))
  const [next] = links.slice(linksShown)
  const more = pluralize(links.length - linksShown, 'more link is', 'more links are')
  return [
    ...links.slice(0, linksShown),
    ...(next === undefined
      ? []
      : [{ ...next, text: `run \`logloom cluster describe\`: ${more} slow or broken` }]),
    ...running.flatMap(node => suspectNode(view, node) ?? []),
  ]
}

function brokenLink(
  view: LinkView,
  a: NodeId,
  b: NodeId,
  peerUrls: ReadonlyMap<NodeId, string>,
): Finding | undefined {
  if (Math.max(view.unhealthyMs(a), view.unhealthyMs(b)) < brokenMsMin) return undefined
  const describeDirection = (from: NodeId, to: NodeId): readonly string[] => {
    const { state, error } = view.link(from, to) ?? {}
    const { state: back } = view.link(to, from) ?? {}
    const isBroken =
      state === 'down' || state === 'incoming-only' || back === 'down' || back === 'outgoing-only'
    return isBroken
      ? [`${from} cannot connect to ${to} at ${peerUrls.get(to)}${error ? ` (${error})` : ''}`]
      : []
  }
  const problems = [...describeDirection(a, b), ...describeDirection(b, a)]
  if (problems.length === 0) return undefined
  return finding(
    'LINK_BROKEN',
    `check the link between ${a} and ${b} (firewall, DNS, --peer-host and MTU): ` +
      `both nodes are running, but ${problems.join(', and ')}`,
  )
}

function slowLink(view: LinkView, a: NodeId, b: NodeId): Finding | undefined {
  const ends = [view.link(a, b), view.link(b, a)].filter(
    (end): end is LinkStatus => end !== undefined,
  )
  if (!ends.some(({ state }) => state === 'slow')) return undefined
  const latencyMs = Math.max(...ends.map(end => end.latencyMs ?? 0))
  const bestMs = Math.min(...ends.map(end => end.bestRoundTripMs ?? 0))
  const slow = [a, b].find(node => view.condition(node) === 'slow')
  const effect = slow === undefined ? '' : `, so sequencers and clients avoid ${slow}`
  // A node in another region is not a fault that the operator could repair.
  if (bestMs >= confirmedMarginMs && latencyMs < 2 * bestMs) {
    const text = `the link between ${a} and ${b} has always been slower than the others: ${latencyMs} ms`
    return finding('LINK_DISTANT', text + effect)
  }
  return finding(
    'LINK_SLOW',
    `check the link between ${a} and ${b} for delay, loss and low bandwidth, and both nodes' CPUs: ` +
      `it is slow (now ${latencyMs} ms, at best ${bestMs} ms)${effect}`,
  )
}

function suspectNode(view: LinkView, node: NodeId): Finding | undefined {
  const suspicion = view.condition(node) === 'suspect' ? view.suspicion(node) : undefined
  if (suspicion === undefined) return undefined
  const peers = [...view.reports.keys()].filter(peer => view.link(peer, node)?.failures).sort()
  const links = peers.length === 0 ? 'its links' : `its links to ${peers.join(', ')}`
  return finding(
    'NODE_SUSPECT',
    `check the log and the network of node ${node}: it or ${links} have failed ${suspicion.failures} times, ` +
      `so sequencers avoid it for another ${Math.ceil(suspicion.remainingMs / 1000)} s`,
  )
}
