// The nodes of one native loglet: its sequencer, bound to one incarnation of one process, and its 2f+1 log servers.
// Written into the chain when the loglet is created. While it is open, a different sequencer or different servers need
// a new loglet. Once the chain has ended it, a server can be replaced by one that has fetched its entries.

import type { LogletSource } from '../chain.ts'
import { LogletSpecError } from '../contract.ts'
import { type NodeId, nodeIdPattern } from '../ports/net.ts'
import { leafKindOf } from '../spec.ts'

/**
 * A log server. `store` is the id of its data directory: a node that lost its disk returns with a different id, and
 * then does not count toward the loglet's quorums.
 */
export interface LogServerId {
  readonly node: NodeId
  readonly store: string
}

/** The process that orders the entries. After a restart it has a new incarnation and never resumes the loglet. */
export interface SequencerId {
  readonly node: NodeId
  readonly incarnation: string
}

export interface NativePlacement {
  readonly sequencer: SequencerId
  readonly servers: readonly LogServerId[]
  /** See `Loglet.stripeUnit`. It decides where a striped loglet's positions are, so a new placement MUST keep it. */
  readonly stripeUnit: number
}

export const replicasMax = 9
/** The fewest replicas that survive the loss of a node. */
export const defaultReplicasMin = 3
const tokenPattern = /^[A-Za-z0-9_-]{1,64}$/

/** `sequencer@incarnation;server@store,server@store`, and then `;unit=N` for a stripe unit above 1. */
export function encodePlacement({ sequencer, servers, stripeUnit }: NativePlacement): string {
  const list = servers.map(({ node, store }) => `${node}@${store}`).join(',')
  const unit = stripeUnit > 1 ? `;unit=${stripeUnit}` : ''
  return `${sequencer.node}@${sequencer.incarnation};${list}${unit}`
}

/** @throws {LogletSpecError} */
export function decodePlacement(text: string | undefined): NativePlacement {
  const [first = '', rest = '', unit = 'unit=1', ...more] = (text ?? '').split(';')
  const sequencer = decodePair(first)
  const servers = rest.split(',').map(decodePair)
  const distinct = new Set(servers.map(s => s?.[0])).size
  if (
    sequencer === undefined ||
    more.length > 0 ||
    !/^unit=[1-9]\d{0,3}$/.test(unit) ||
    servers.length > replicasMax ||
    distinct !== servers.length ||
    !servers.every(s => s !== undefined)
  )
    throw new LogletSpecError(
      `"${String(text).slice(0, 200)}" is not a valid native loglet placement: ` +
        `expected node@incarnation;node@store,… with 1 to ${replicasMax} distinct servers`,
    )
  return {
    sequencer: { node: sequencer[0], incarnation: sequencer[1] },
    servers: servers.map(([node, store]) => ({ node, store })),
    stripeUnit: Number(unit.slice('unit='.length)),
  }
}

function decodePair(text: string): readonly [string, string] | undefined {
  const [node = '', token = '', ...more] = text.split('@')
  const valid = more.length === 0 && nodeIdPattern.test(node) && tokenPattern.test(token)
  return valid ? [node, token] : undefined
}

export const isNative = (spec: string): boolean => leafKindOf(spec) === 'native'

/** Health and each new leaf's placement look at all leaves of the open segment. */
const decoded = new WeakMap<readonly string[], readonly NativePlacement[]>()

/** One for each leaf; empty for a loglet that is not on log servers. */
export function nativePlacements(loglet: Omit<LogletSource, 'id'>): readonly NativePlacement[] {
  const { spec, placement } = loglet
  if (placement === undefined || !isNative(spec)) return []
  return decoded.getOrInsertComputed(placement, () => placement.map(decodePlacement))
}
