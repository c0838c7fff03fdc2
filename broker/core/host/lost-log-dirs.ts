// Guards `lostLogDirs` on a cluster node. The setting accepts the loss of a disk that is gone, but never discards the
// last copy or the quorum of a segment for good while the directory can still be read.

import type { SegmentLoss } from '../../../wire/responses/log.ts'
import { describeLosses } from '../../../wire/text/node-removal.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { type LogDirRecord, readIdentity } from './log-dir-files.ts'
import type { BrokerLogger } from './logger.ts'

/** What the log loses without the directories with these ids. Only a running broker can tell. */
export type FindLosses = (ids: readonly string[]) => Promise<readonly SegmentLoss[]>

/**
 * Checks the directories with replicas that are newly declared lost.
 * @returns the ids that must not be recorded as lost, because they are readable and could not be checked
 * @throws INVALID_CONFIG
 */
export async function checkLostDirs(
  declared: readonly LogDirRecord[],
  findLosses: FindLosses | undefined,
  logger: BrokerLogger,
): Promise<readonly string[]> {
  const unchecked: string[] = []
  for (const { id, path } of declared) {
    const losses = await findLosses?.([id])
    const text = losses?.length ? describeLosses(losses) : undefined
    if (!isReadable({ id, path }, logger)) {
      const hint = '`logloom health` lists the segments that lack replicas'
      logger.warn(
        { id, path, losses: text, hint },
        'a log directory with replicas is declared lost',
      )
    } else if (text !== undefined) {
      throw invalidConfig(
        `lostLogDirs: ${path} is still readable, and without it, ${text}`,
        'lostLogDirs',
        `list it in logDirs and run \`logloom log move --from-dir ${path}\`; to accept the loss, unmount it`,
      )
    } else if (losses === undefined) {
      unchecked.push(id)
      const hint = 'keep its files until health is ok; to undo this, move it back to logDirs'
      logger.warn({ id, path, hint }, 'a log directory in lostLogDirs is readable and has replicas')
    }
  }
  return unchecked
}

function isReadable({ id, path }: LogDirRecord, logger: BrokerLogger): boolean {
  try {
    return readIdentity(path)?.id === id
  } catch (error) {
    logger.info({ id, path, error: (error as Error).message }, 'a lost log directory is unreadable')
    return false
  }
}
