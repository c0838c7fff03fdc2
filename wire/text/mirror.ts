// The texts about a mirror that the CLI and the console share.

import type { MirrorStatus } from '../responses/log.ts'
import { formatBytes } from './units.ts'

/** Such as `0.8 s, 1.5 MiB`. */
export function formatMirrorLag({ lagMs, lagBytes }: MirrorStatus): string {
  return `${(lagMs / 1000).toFixed(1)} s, ${formatBytes(lagBytes)}`
}

/** What the mirror's state means for the data, as a sentence without the final period. */
export function mirrorGuarantee({ state, acks, tail }: MirrorStatus): string {
  const guarantees: Readonly<Record<MirrorStatus['state'], string>> = {
    connecting: 'the bucket has not been checked yet',
    seeding:
      tail === undefined
        ? 'it cannot be promoted until the first copy is complete'
        : `a promotion would lose the log from position ${tail} on`,
    asynchronous: `acks do not wait for it${acks === 'both' ? ' yet' : ''}, so a promotion can lose the latest writes`,
    synchronous: 'it has every acknowledged write',
    paused: 'new writes are not copied',
    diverged: 'it has entries that the log lacks, and is no longer written',
  }
  return guarantees[state]
}
