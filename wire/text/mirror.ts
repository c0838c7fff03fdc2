// The texts about a mirror that the broker, the CLI and the console share.

import type { MirrorStatus } from '../responses/log.ts'
import { formatBytes } from './units.ts'

/** The actions of `changeMirror` that take no arguments. */
export const mirrorActions = ['pause', 'resume', 'handover', 'remove', 'forget'] as const
export type MirrorAction = (typeof mirrorActions)[number]

export function isMirrorAction(text: string): text is MirrorAction {
  return mirrorActions.some(action => action === text)
}

/** The warning for an address in `LogDescription.unnotifiedMirrors`. */
export function unnotifiedWarning(spec: string): string {
  return (
    `promote the mirror ${spec} only with \`--promote --assume-loss\`: ` +
    'acks no longer wait for it, and the brokers are still trying to record that in its bucket'
  )
}

/** Such as `0.8 s, 1.5 MiB`. */
export function formatMirrorLag({ lagMs, lagBytes }: MirrorStatus): string {
  return `${(lagMs / 1000).toFixed(1)} s, ${formatBytes(lagBytes)}`
}

/** The predicate of a sentence about the mirror. */
export function formatMirrorDamage(damage: NonNullable<MirrorStatus['damage']>): string {
  const { detail, foundAt, count, isRepaired } = damage
  const found = `${count > 1 ? ` ${count} times, last` : ','} found at ${new Date(foundAt).toISOString()}`
  return `has lost objects${found} (${detail}), and ${isRepaired ? 'was repaired' : 'is not repaired yet'}`
}

/** What the mirror's state means for the data, as a sentence without the final period. */
export function mirrorGuarantee({ state, acks, tail, damage }: MirrorStatus): string {
  if (state === 'seeding' && damage?.isRepaired === false)
    return 'it cannot be promoted until it is repaired'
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
