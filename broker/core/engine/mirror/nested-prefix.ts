// Keeps a new mirror out of another log's prefix, and another log out of the mirror's. The logs would not touch each
// other's objects, but a lifecycle rule or a recursive deletion that is meant for one would take both.

import { StoreError } from '../../../../loglets/block/block-store.ts'
import { metaStoreKey } from '../../../../loglets/block/keys.ts'
import { isOwnKey, listPages, parseLogletKey } from '../../../../loglets/block/own-keys.ts'
import { MetaStoreCorruptError } from '../../../../loglets/metastore/metastore.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type MirrorContext, withBucket } from './mirror-context.ts'

/** Bounds the search in a prefix that has many other objects. */
const pagesMax = 10

/** Parent prefixes that the credentials cannot read are not checked. @throws INVALID_REQUEST */
export async function rejectNestedPrefix(context: MirrorContext, spec: string): Promise<void> {
  if (context.buckets === undefined) return
  const [, root = '', path = '', query = ''] = /^(\w+:\/\/[^/?]*)([^?]*)(.*)$/s.exec(spec) ?? []
  const folders = path.split('/').filter(folder => folder !== '')
  const toSpec = (parts: readonly string[]): string => [root, ...parts].join('/') + query
  const parents = folders.map((_, length) => toSpec(folders.slice(0, length)))
  const [inner, ...hasLogs] = await Promise.all([
    findInnerLog(context, spec, folder => toSpec([...folders, folder])),
    ...parents.map(parent => hasLog(context, parent)),
  ])
  const outer = parents.find((_, i) => hasLogs[i])
  if (inner === undefined && outer === undefined) return
  const relation = outer === undefined ? `contains ${inner}` : `is inside ${outer}`
  throw new LogloomError(
    'INVALID_REQUEST',
    `${spec} ${relation}, which holds a log; nothing was changed`,
    { spec },
    {
      hint: 'choose a prefix next to that one, or another bucket; if the log has left it, run `logloom log retire`',
    },
  )
}

async function hasLog(context: MirrorContext, spec: string): Promise<boolean> {
  try {
    // Tiered storage has segments, but no metastore.
    const keys = await withBucket(context, spec, store => store.list('0', { limit: 100 }))
    return keys.some(isOwnKey) || (await hasMetaStore(context, spec))
  } catch (error) {
    const { cause } = error as Error
    if (cause instanceof StoreError && cause.reason === 'denied') return false
    throw error
  }
}

function findInnerLog(
  context: MirrorContext,
  spec: string,
  toSpec: (folder: string) => string,
): Promise<string | undefined> {
  const metaStorePattern = new RegExp(`^([\\w./-]+)/${metaStoreKey}$`)
  return withBucket(context, spec, async store => {
    let pages = 0
    for await (const keys of listPages(store)) {
      for (const key of keys) {
        const { nestedIn } = parseLogletKey(key) ?? {}
        if (nestedIn !== undefined) return toSpec(nestedIn)
        const [, folder] = metaStorePattern.exec(key) ?? []
        if (folder !== undefined && (await hasMetaStore(context, toSpec(folder))))
          return toSpec(folder)
      }
      if (++pages === pagesMax) break
    }
    return undefined
  })
}

/** The fence that a log has left behind does not count. */
async function hasMetaStore({ readMetaStore }: MirrorContext, spec: string): Promise<boolean> {
  try {
    const { notice, version } = await readMetaStore(spec)
    return version > 0 && notice?.notice !== 'left'
  } catch (error) {
    // Another program's object may have that name.
    if (error instanceof MetaStoreCorruptError) return false
    throw error
  }
}
