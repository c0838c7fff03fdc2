// The texts about a mirror that the CLI and the console share.

import type { MirrorStatus } from '../responses/log.ts'
import { formatBytes } from './units.ts'

/** Such as `0.8 s, 1.5 MiB`. */
export function formatMirrorLag({ lagMs, lagBytes }: MirrorStatus): string {
  return `${(lagMs / 1000).toFixed(1)} s, ${formatBytes(lagBytes)}`
}

/** What the mirror's state means for the data, as a sentence without the final period. */
export function mirrorGuarantee({ state, acks, tail }: MirrorStatus): string {
  switch (state) {
    case 'connecting':
      return 'the bucket has not been checked yet'
    case 'seeding':
      return tail === undefined
        ? 'it cannot be promoted until the first copy is complete'
        : `a promotion would lose the log from position ${tail} on`
    case 'asynchronous':
      return `acks do not wait for it${acks === 'both' ? ' yet' : ''}, so a promotion can lose the latest writes`
    case 'synchronous':
      return 'it has every acknowledged write'
    case 'paused':
      return 'new writes are not copied'
    case 'diverged':
      return 'it has entries that the log lacks, and is no longer written'
  }
}
