// A node's rack and labels, and the label that a spec selects with `on=LABEL`. Pure.

import type { NodeId } from '../ports/net.ts'
import { leafOf, parseSpec } from '../spec.ts'

/** What the operator has configured on a node. Both fields are absent unless they are set. */
export interface NodeTopology {
  readonly node: NodeId
  readonly rack?: string
  readonly labels?: readonly string[]
}

/** For racks and labels. It accepts the values of Kubernetes labels, such as `topology.kubernetes.io/zone`. */
export const topologyNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
export const topologyNameRule =
  'use 1 to 63 characters from A-Z a-z 0-9 . _ -, starting with a letter or digit'
export const labelsMax = 16

/** Drops all other fields, and those that are empty. */
export function pickTopology({ node, rack = '', labels = [] }: NodeTopology): NodeTopology {
  return { node, ...(rack !== '' && { rack }), ...(labels.length > 0 && { labels }) }
}

/** The label of a valid `native` spec, striped or not; undefined if it may use all nodes. */
export function labelOf(spec: string): string | undefined {
  return leafOf(parseSpec(spec)).options.on
}

/** Whether a spec with this label may use the node. Without a label, it may use all. */
export function matchesLabel({ labels }: NodeTopology, label: string | undefined): boolean {
  return label === undefined || labels?.includes(label) === true
}

/** The suffix for `log servers` or `node` in a message; empty without a label. */
export function describeLabel(label: string | undefined): string {
  return label === undefined ? '' : ` with the label ${label}`
}
