// The switch that lets a large cluster's throughput grow with its nodes. The CLI and the console show it.

/** From this many log servers on, `native` keeps five replicas, all of which its one sequencer sends. */
export const largeClusterNodes = 5
/** The default of a new large cluster. It tolerates two failures, as `native` does there. */
export const largeClusterSpec = 'striped:auto:native,replicas=5'

export interface StripingAdvice {
  /** Has the options of the current spec, and so its durability. */
  readonly spec: string
  /** A sentence without the final period. */
  readonly reason: string
}

/** Undefined unless the open segment is an unstriped `native` one in a large cluster. */
export function adviseStriping(
  openSpec: string | undefined,
  nodes: readonly { readonly logServer?: boolean }[],
): StripingAdvice | undefined {
  const [kind, ...options] = openSpec?.split(',') ?? []
  const servers = nodes.filter(({ logServer }) => logServer !== false).length
  if (kind !== 'native' || servers < largeClusterNodes) return undefined
  const hasReplicas = options.some(option => option.startsWith('replicas='))
  return {
    spec: [hasReplicas ? 'striped:auto:native' : largeClusterSpec, ...options].join(),
    reason: `one node sends all writes to the other replicas, so ${servers} nodes are no faster than 3`,
  }
}
