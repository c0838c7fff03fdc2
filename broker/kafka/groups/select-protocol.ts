// Selects the protocol (the assignor) of a classic group from those that its members support.

import type { Protocol } from './messages.ts'

interface Offer {
  /** In order of preference. */
  readonly protocols: readonly Protocol[]
}

/** True if one of these protocols is supported by all other members. */
export function supportsProtocols(
  others: readonly Offer[],
  protocols: readonly Protocol[],
): boolean {
  return protocols.some(({ name }) => others.every(member => supports(member, name)))
}

/** Returns the protocol that most members prefer, among those that all support. Ties are broken by name. */
export function selectProtocol(members: readonly Offer[]): string {
  const [first] = members
  const candidates = new Set(
    (first?.protocols ?? [])
      .map(({ name }) => name)
      .filter(n => members.every(m => supports(m, n))),
  )
  const votes = new Map<string, number>()
  for (const { protocols } of members) {
    const choice = protocols.find(({ name }) => candidates.has(name))?.name
    if (choice !== undefined) votes.set(choice, (votes.get(choice) ?? 0) + 1)
  }
  const [best] = [...votes].sort(([a, n], [b, m]) => m - n || (a < b ? -1 : 1))
  return best?.[0] ?? ''
}

const supports = ({ protocols }: Offer, protocol: string): boolean =>
  protocols.some(({ name }) => name === protocol)
