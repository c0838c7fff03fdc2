// What a log needs before its chain can move to a bucket (move-to-storage.ts): all segments on S3, and the open one at
// the bucket's address.

import { type Chain, lastSegment, type Segment } from '../../loglets/chain.ts'
import { backendOf } from '../../loglets/durability.ts'
import { isInBucket, locationOf } from '../../loglets/s3/s3-address.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { Settings } from '../core/config/settings.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { Core } from './open-core.ts'

/** Segments in other buckets, such as tiered ones, can stay there. */
const isOnS3 = ({ spec }: Segment): boolean => isInBucket(spec)

/** Switches a standalone broker's log to the bucket, and moves what is left. @throws LOG_LOST, LOG_UNAVAILABLE */
export async function moveSegments(
  { broker, log }: Core,
  { settings, logger }: { readonly settings: Settings; readonly logger: BrokerLogger },
): Promise<void> {
  const { storage } = settings
  // The new segment also fences a broker on a copy of this directory.
  await broker.switchLog(storage)
  for (;;) {
    const lost = log.lostSegments()
    const left = log.chain.segments.filter(segment => !isOnS3(segment) && !lost.includes(segment))
    const [next] = left
    if (next === undefined) return log.collectOrphans()
    logger.info({ index: next.index, spec: next.spec, left: left.length }, 'moving a segment')
    await broker.moveSegment(next.index, storage).catch((error: unknown) => {
      // Retention may have trimmed it.
      if (log.chain.segments.some(({ id }) => id === next.id)) throw error
    })
  }
}

/** After {@link moveSegments}, only lost segments are local. They stay lost: the bucket has no loglet with their id. */
export function withoutLocalSegments(chain: Chain): Chain {
  const { spec } = lastSegment(chain)
  const segments = chain.segments.map(segment => {
    const { placement: _, ...rest } = segment
    return backendOf(segment.spec) === undefined ? { ...rest, spec } : segment
  })
  return { ...chain, segments }
}

/** @throws INVALID_CONFIG with the commands that move the segments */
export function requireMovedSegments(chain: Chain, storage: string): void {
  const open = lastSegment(chain)
  const left = chain.segments.filter(segment =>
    segment === open ? locationOf(open.spec) !== locationOf(storage) : !isOnS3(segment),
  )
  if (left.length === 0) return
  const specs = [...new Set(left.map(({ spec }) => spec))].join(', ')
  throw new LogloomError(
    'INVALID_CONFIG',
    `the log has ${pluralize(left.length, 'segment')} on ${specs} instead of the bucket; nothing was changed`,
    { key: 'storage', segments: left.slice(0, 100).map(({ index }) => index) },
    {
      hint:
        `start this node without --storage, run \`logloom log switch '${storage}'\` and ` +
        `\`logloom log move all '${storage}'\`, then add --storage again`,
    },
  )
}
