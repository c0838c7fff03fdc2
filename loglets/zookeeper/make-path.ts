// Creates the missing nodes of a path.

import { isRejection } from './errors.ts'
import { noData, type ZooKeeper } from './zookeeper.ts'

/** `path` begins with a slash. @throws {ZooKeeperError} */
export async function makePath(
  zookeeper: Pick<ZooKeeper, 'exists' | 'multi'>,
  path: string,
): Promise<void> {
  const ends = [...path.matchAll(/\/|$/g)].map(({ index }) => index).slice(1)
  const paths = ends.map(end => path.slice(0, end))
  // Search upwards from the leaf, because the session may lack permissions on ancestors such as the root.
  let existing = paths.length
  while (existing > 0 && (await zookeeper.exists(paths[existing - 1] as string)) === undefined)
    existing--
  for (const missing of paths.slice(existing))
    try {
      await zookeeper.multi([{ type: 'create', path: missing, data: noData }])
    } catch (error) {
      if (!isRejection(error, 'NODE_EXISTS')) throw error
    }
}
