// What placement must achieve, by brute force and without the product's code.

/** A node without a rack shares it with no other. */
export interface Racked {
  readonly node: string
  readonly rack?: string
}

/** How many nodes the set lacks for a quorum after the worst loss of one rack. */
export function quorumShortfall(set: readonly Racked[]): number {
  const rackOf = ({ node, rack }: Racked): string => rack ?? `only ${node}`
  const left = set.map(lost => set.filter(each => rackOf(each) !== rackOf(lost)).length)
  return Math.max(0, Math.floor(set.length / 2) + 1 - Math.min(...left))
}

/** The least shortfall of any `size` of the nodes. */
export function leastShortfall(nodes: readonly Racked[], size: number): number {
  return Math.min(...subsets(nodes, size).map(quorumShortfall))
}

export function subsets<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  if (size === 0) return [[]]
  return items.flatMap((item, i) =>
    subsets(items.slice(i + 1), size - 1).map(rest => [item, ...rest]),
  )
}
