// The layouts of write-layout-fixtures.ts, as the flags that start a broker on each.

import { join } from 'node:path'

export const logDirNames = ['a', 'b'] as const

const logDirs = (root: string): string[] => [
  '--log-dirs',
  logDirNames.map(name => join(root, name)).join(),
]

export const layouts: Readonly<Record<string, (root: string, peerPort: number) => string[]>> = {
  'log-dirs': logDirs,
  // One node is enough to store replicas, Paxos records and entries with heads.
  cluster: (root, peerPort) => [
    ...logDirs(root),
    '--node',
    'n1',
    '--peers',
    `n1=ws://127.0.0.1:${peerPort}`,
    '--cluster-secret-file',
    join(root, 'secret'),
  ],
}
