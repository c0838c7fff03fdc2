// Reads a whole tree through the ZooKeeper port.

import type { ZooKeeperClient } from './client.ts'
import { type Acl, op, type Stat } from './requests.ts'

export type TreeDump = Record<string, { data: string | null; acl: readonly Acl[]; stat: Stat }>

export async function dumpTree(zk: ZooKeeperClient, path = '/'): Promise<TreeDump> {
  const [{ data, stat }, { acl }, children] = await Promise.all([
    zk.call(op.getData(path)),
    zk.call(op.getAcl(path)),
    zk.call(op.getChildren(path)),
  ])
  const prefix = path === '/' ? '' : path
  const below = await Promise.all(children.map(name => dumpTree(zk, `${prefix}/${name}`)))
  return Object.assign(
    { [path]: { data: data && Buffer.from(data).toString('latin1'), acl, stat } },
    ...below,
  )
}
