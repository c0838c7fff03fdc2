// The keys of the ZooKeeper application's rows. A node's children are one range, and parents sort before children.
//
//   m                     → the zxid and the totals
//   n parent \0 name      → the node (node.ts); the parent of a top-level node is empty
//   d path                → its data, if that is large
//   c path                → nothing: a container that has lost its last child
//   s session             → the session
//   e session path        → nothing: an ephemeral node
//   o session             → the number of its ephemeral nodes

import { type KeyRange, rangeOfPrefix } from '../../../../wire/bytes/key-range.ts'
import { latin1Bytes } from '../../../core/batches/latin1.ts'
import { rootPath } from './paths.ts'

/** The name of a session in keys and in the id of its lease. */
export const sessionName = (session: number): string => session.toString(16).padStart(14, '0')

export const metaKey = 'm'
export const nodePrefix = 'n'
export const containerPrefix = 'c'
export const sessionPrefix = 's'

export function nodeKey(path: string): string {
  const slash = path.lastIndexOf('/')
  return `${nodePrefix}${path.slice(0, slash)}\0${path.slice(slash + 1)}`
}

export const pathOfNodeKey = (key: string): string => key.slice(1).replace('\0', '/')
/** For the root, this is also its own key. */
export const childrenPrefix = (path: string): string =>
  `${nodePrefix}${path === rootPath ? '' : path}\0`
/** The nodes below the children of a node other than the root. */
export const grandchildrenPrefix = (path: string): string => `${nodePrefix}${path}/`
export const dataKey = (path: string): string => `d${path}`
export const ephemeralPrefix = (session: number): string => `e${sessionName(session)}`
export const ephemeralCountKey = (session: number): string => `o${sessionName(session)}`

/** The keys that extend `prefix` and sort after `prefix + after`. */
export function keysAfter(prefix: string, after: string): KeyRange {
  return { ...rangeOfPrefix(latin1Bytes(prefix)), from: latin1Bytes(`${prefix}${after}\0`) }
}
