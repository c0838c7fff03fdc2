// Planted bugs that only an operator's work brings out.

import type { PlantedBug } from './bugs.ts'

export const operatorBugs: readonly PlantedBug[] = [
  {
    name: 'operator: a removal ignores what it loses',
    file: 'broker/cluster/decommission/decommission.ts',
    find: `findLosses({ ...view, leaves }, node)`,
    replace: `findLosses({ ...view, leaves }, '')`,
    scenario: 'operator',
  },
  {
    name: 'operator: a replica need not have the entries that it missed',
    file: 'broker/cluster/repair/inventories.ts',
    find: `leaf.to ?? highest('tail')`,
    replace: `Math.min(leaf.to ?? highest('tail'), ...replicas.map(each => each.status?.tail ?? Infinity))`,
    scenario: 'operator',
  },
  {
    name: 'operator: an isolated broker keeps its clients',
    file: 'broker/cluster/availability.ts',
    find: `isServed ||= hasPartialView() && (await probe(stall.since))`,
    replace: ``,
    scenario: 'operator',
  },
  {
    name: 'racks: a rack may have one replica too many',
    file: 'loglets/native/racks.ts',
    find: `return Math.max(used.length + 1, toleratedFailures(size))`,
    replace: `return Math.max(used.length, toleratedFailures(size))`,
    scenario: 'racks',
  },
  {
    name: 'racks: the repair ignores the label',
    file: 'broker/cluster/repair/repair-plan.ts',
    find: ` && matchesLabel(input.topologyOf(node), label)`,
    replace: ``,
    scenario: 'racks',
  },
  {
    name: 'clocks: a read deletes the rows that a jump has expired',
    file: 'broker/applications/tables/held-rows.ts',
    find: `machine.isOverdue(row, now - wait.ms)`,
    replace: `machine.isOverdue(row, now)`,
    scenario: 'clocks',
  },
  {
    name: 'clocks: a clock that returns ages the data from before its jump back',
    file: 'broker/core/state/time/corrections.ts',
    find: `moveTime(moves, ceiling, lsn + 1)`,
    replace: `ceiling`,
    scenario: 'clocks',
  },
  {
    name: 'clocks: a majority of the connected nodes decides a jump',
    file: 'broker/core/engine/time/other-clocks.ts',
    find: `Math.max(total, sessions, this.overruledAmong)`,
    replace: `Math.max(clocks.length, sessions)`,
    scenario: 'clocks',
  },
  {
    name: 'clocks: a broker follows small steps of its clock without a majority',
    file: 'broker/core/engine/time/clock-guard.ts',
    find: `this.others.majorityTime + clockLeadMsMax`,
    replace: `Infinity`,
    scenario: 'clocks',
  },
]
