// The broker settings of the ZooKeeper port.

export const zookeeperSettings = {
  zookeeperPort: {
    type: 'number',
    default: -1,
    doc: 'port for ZooKeeper clients, such as 2181; 0 picks a free one; -1: none',
    min: -1,
    max: 65_535,
  },
  zookeeperPrincipals: {
    type: 'list',
    default: [],
    doc: 'principals besides administrators that may use the ZooKeeper port',
    allows: 'use the ZooKeeper port',
  },
  zookeeperBytesMax: {
    type: 'number',
    default: 256 << 20,
    unit: 'bytes',
    doc: 'total size of all znodes, counting paths, ACLs, data and 100 bytes per znode',
    max: 2 ** 30,
    limit: '`QuotaExceeded`',
  },
  zookeeperContainerCheckMs: {
    type: 'number',
    default: 60_000,
    unit: 'ms',
    doc: 'how often emptied container nodes are deleted',
  },
} as const
