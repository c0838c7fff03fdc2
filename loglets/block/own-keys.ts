// Tells the objects of a log from the other objects under its prefix, such as a nested log or a user's files. Only a
// key that matches the whole layout (keys.ts, removal.ts, ballast.ts) belongs to the log.

import type { BlockStore } from './block-store.ts'

const id = String.raw`(?:\d{6,}|checkpoint-\d{16})-[0-9a-f]+(?:\.\d+)*`
const object = String.raw`(?:b/\d{16}|i/\d{16}\.\d{16}|m/0|m/[123]\.[0-9a-f.-]+)`
const logletKeyPattern = new RegExp(`^(?:(.+)/)?(${id})/${object}$`)
const temporaryKeyPattern = new RegExp(
  String.raw`^(?:removed/${id}|prove/[0-9a-f]{16}|reserve/logloom-ballast-(?:\d\d|probe|full))$`,
)
const ownFolderPattern = new RegExp(`^(?:${id}|removed|prove|reserve)$`)
const listPageSize = 1000

export interface LogletKey {
  readonly id: string
  /** The relative prefix of the nested log that has the loglet; undefined for a loglet at the store's own prefix. */
  readonly nestedIn: string | undefined
}

/** Undefined unless the key belongs to a segment or a checkpoint. */
export function parseLogletKey(key: string): LogletKey | undefined {
  const [, nestedIn, found] = logletKeyPattern.exec(key) ?? []
  return found === undefined ? undefined : { id: found, nestedIn }
}

/** Whether a log at the store's own prefix writes this key. Its metastore and its takeover markers do not count. */
export function isOwnKey(key: string): boolean {
  const parsed = parseLogletKey(key)
  return parsed === undefined ? temporaryKeyPattern.test(key) : parsed.nestedIn === undefined
}

/** Lists the store in pages. If a page ends in a folder that is not the log's, the rest of that folder is skipped. */
export async function* listPages(store: BlockStore): AsyncGenerator<readonly string[]> {
  for (let after: string | undefined; ; ) {
    const keys = await store.list('', {
      ...(after !== undefined && { after }),
      limit: listPageSize,
    })
    yield keys
    const last = keys[listPageSize - 1]
    if (last === undefined) return
    const [folder = last] = last.split('/')
    const isSkipped = folder !== last && !ownFolderPattern.test(folder) && last < `${folder}/~`
    after = isSkipped ? `${folder}/~` : last
  }
}
