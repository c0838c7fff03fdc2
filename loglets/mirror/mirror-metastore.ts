// A mirror's metastore as its primary sees it. This is the fence: a promotion first marks the chain, and from then on
// each read fails here, and so does each write, because it expects an older version.

import { ChainInvalidError, decodeChain } from '../chain.ts'
import { noticeIn } from '../metastore/handover.ts'
import type { MetaStore } from '../metastore/metastore.ts'

/** The mirror has become the primary. */
export class MirrorPromotedError extends ChainInvalidError {
  override readonly name = 'MirrorPromotedError'
  override readonly code = 'MIRROR_PROMOTED'
}

/** The address does not hold this mirror. */
export class MirrorMissingError extends ChainInvalidError {
  override readonly name = 'MirrorMissingError'
  override readonly code = 'MIRROR_MISSING'
}

/** Its calls throw {@link MirrorPromotedError} or {@link MirrorMissingError} unless it holds the mirror `id`. */
export function restrictToMirror(metaStore: MetaStore, id: string): MetaStore {
  const check = (value: Uint8Array | undefined): void => {
    if (value === undefined) throw new MirrorMissingError('its metastore does not exist')
    const notice = noticeIn(value)
    const { mirrorOf, promotion, copyId } = notice === undefined ? decodeChain(value) : {}
    // A promotion through another address of the bucket begins by giving the chain a new `copyId`.
    if (mirrorOf?.id === id && mirrorOf.isFenced !== true && copyId === id) return
    // Only a promoted log can leave its bucket.
    if ((mirrorOf?.id ?? promotion?.mirrorId) === id || notice?.notice === 'left')
      throw new MirrorPromotedError('it was promoted')
    throw new MirrorMissingError('its address holds another log')
  }
  return {
    read: async () => {
      const result = await metaStore.read()
      check(result.value)
      return result
    },
    write: async (value, expectedVersion) => {
      const result = await metaStore.write(value, expectedVersion)
      if (!result.ok) check(result.value)
      return result
    },
  }
}
