// The content of a storage backend as plain values, so that a fixture can hold it and a test can load it elsewhere.

import type { ZooKeeper } from '../../../loglets/zookeeper/zookeeper.ts'

/** Keys or paths with their values in Base64. A ZooKeeper node comes after its parent and its older siblings. */
export type BackendDump = readonly (readonly [key: string, value: string])[]

export function dumpOf(entries: Iterable<readonly [string, Uint8Array]>): BackendDump {
  return [...entries].map(([key, value]) => [key, Buffer.from(value).toString('base64')])
}

export function entriesOf(dump: BackendDump): readonly (readonly [string, Buffer])[] {
  return dump.map(([key, value]) => [key, Buffer.from(value, 'base64')])
}

/** The node at `path` and all nodes below it. */
export async function dumpZooKeeper(zookeeper: ZooKeeper, path: string): Promise<BackendDump> {
  const node = await zookeeper.get(path)
  const dump = node === undefined ? [] : [...dumpOf([[path, node.data]])]
  for (const name of ((await zookeeper.children(path)) ?? []).toSorted())
    dump.push(...(await dumpZooKeeper(zookeeper, `${path}/${name}`)))
  return dump
}

/** Restores the counters of sequential nodes too, provided that none of those nodes was deleted. */
export async function loadZooKeeper(zookeeper: ZooKeeper, dump: BackendDump): Promise<void> {
  for (const [path, data] of entriesOf(dump))
    await zookeeper.multi([{ type: 'create', path, data }])
}
