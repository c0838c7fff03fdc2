// Planted bugs that the product's own assertions must detect.

export const assertionBugs = [
  {
    name: 'assertions: a refused entry stays in the backlog',
    file: 'broker/engine/proposer.ts',
    find: 'this.entries.delete(entry.sequence)\n      this.release(entry)',
    replace: 'this.entries.delete(entry.sequence)',
    scenario: 'full-disk',
    failure: 'no bytes are in flight without an entry',
  },
  {
    name: 'assertions: a record that is ready for redelivery keeps its lock',
    file: 'broker/state/share/share-partition.ts',
    find: 'delivery.until = undefined\n    this.locks?.delete(offset)',
    replace: 'delivery.until = undefined',
    scenario: 'brokers',
    failure: 'a ready record is not locked',
  },
  {
    name: 'assertions: a striped loglet leaves its own last append out of the tail',
    file: 'loglets/striped/striped-loglet.ts',
    find: 'this.observeTail(stripe, local + 1)',
    replace: 'this.observeTail(stripe, local)',
    scenario: 'broker',
    failure: 'acks do not pass the published tail',
  },
] as const
