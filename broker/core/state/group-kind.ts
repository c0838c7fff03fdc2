// Consumer groups and share groups have one namespace.

import type { StateParts } from './state-parts.ts'

/** Whether a share group has the name, or it is reserved for one. An existing consumer group keeps its name. */
export function isShareGroupName(
  { groups, shares }: Pick<StateParts, 'groups' | 'shares'>,
  name: string,
): boolean {
  return shares.has(name) || (!groups.registry.byName.has(name) && shares.isReserved(name))
}
