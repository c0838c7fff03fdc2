// The transitions of a primary's chain that end the synchronous mode. Pure, like those of chain.ts.
//
// A synchronous mirror is promoted without a gap, so it must learn that acks no longer wait before they stop waiting:
//
//   1 the primary's chain gets a notice      no shipper marks the mirror as synchronous any more
//   2 the mirror's chain loses that mark     this fails if the mirror was promoted
//   3 the notice is removed                  apply stops waiting
//
// If the bucket is unreachable, an operator's command stops the waiting after step 1, and the notice stays.

import type { Chain } from '../chain.ts'
import type { MirrorConfig, MirrorNotice } from '../mirror-record.ts'

export function hasNotice({ mirrorNotices = [] }: Chain, id: string | undefined): boolean {
  return mirrorNotices.some(notice => notice.id === id)
}

/** Whether the mirror `id` may become synchronous, or stay so. */
export function maySynchronize(chain: Chain, id: string): boolean {
  return chain.mirror?.id === id && requestsBothAcks(chain.mirror) && !hasNotice(chain, id)
}

/** The addresses of the mirrors that may be marked as synchronous, although acks no longer wait for them. */
export function unnotifiedMirrors({ mirror, mirrorNotices = [] }: Chain): readonly string[] {
  return mirrorNotices
    .filter(({ id }) => id !== mirror?.id || mirror.enforcedAfter === undefined)
    .map(({ spec }) => spec)
}

/** Replaces or removes the mirror's configuration. This is step 1 if it ends the synchronous mode. */
export function configureMirror(chain: Chain, next: MirrorConfig | undefined): Chain {
  const { mirror, mirrorNotices = [], version } = chain
  const notices = mirrorNotices.map(notice =>
    notice.id === next?.id ? { ...notice, spec: next.spec } : notice,
  )
  if (mirror?.enforcedAfter !== undefined && mirror.failure !== 'promoted') {
    const { id, spec } = next?.id === mirror.id ? next : mirror
    const staysSynchronous = next?.id === id && requestsBothAcks(next)
    if (!staysSynchronous && !hasNotice(chain, id)) notices.push({ id, spec, version })
  }
  return withMirror(chain, next, notices)
}

/** Step 3. */
export function completeNotice(chain: Chain, { id, version }: MirrorNotice): Chain {
  const { mirror, mirrorNotices = [] } = chain
  const others = mirrorNotices.filter(notice => notice.version !== version)
  if (others.length === mirrorNotices.length) return chain
  return withMirror(chain, mirror?.id === id ? withoutEnforcement(mirror) : mirror, others)
}

/** Whether apply waits for the mirror only because it has not been notified yet. */
export function awaitsNotice(chain: Chain): chain is Chain & { readonly mirror: MirrorConfig } {
  const { mirror } = chain
  if (mirror?.enforcedAfter === undefined || mirror.failure === 'promoted') return false
  return !requestsBothAcks(mirror)
}

/** Stops the waiting without step 2. */
export function forceAsynchronous(chain: Chain): Chain {
  return awaitsNotice(chain) ? configureMirror(chain, withoutEnforcement(chain.mirror)) : chain
}

/** Drops the notices for mirrors that were removed. */
export function forgetRemovedMirrors(chain: Chain): Chain {
  const { mirror, mirrorNotices = [] } = chain
  const kept = mirrorNotices.filter(({ id }) => id === mirror?.id)
  return kept.length === mirrorNotices.length ? chain : withMirror(chain, mirror, kept)
}

function requestsBothAcks({ acks, isPaused }: MirrorConfig): boolean {
  return acks === 'both' && isPaused !== true
}

function withoutEnforcement(config: MirrorConfig): MirrorConfig {
  const { enforcedAfter: _, ...asynchronous } = config
  return asynchronous
}

function withMirror(
  { mirror: _mirror, mirrorNotices: _notices, ...chain }: Chain,
  mirror: MirrorConfig | undefined,
  mirrorNotices: readonly MirrorNotice[],
): Chain {
  return {
    ...chain,
    ...(mirror && { mirror }),
    ...(mirrorNotices.length > 0 && { mirrorNotices }),
    version: chain.version + 1,
  }
}
