// Downloads a checkpoint from the log's storage backend (architecture.md 5.2). It writes to the local disk only.

import { type CheckpointRecord, ownLogletOf } from '../../../../loglets/checkpoint-record.ts'
import { receiveCheckpoint } from '../../state/checkpoint.ts'
import { writeDataFile } from '../../state/checkpoints/data-file.ts'
import type { BrokerOptions } from '../broker-options.ts'

export type DownloadOptions = Pick<BrokerOptions, 'log' | 'disk' | 'checkpointsDir' | 'logger'>

/** A running broker may replace checkpoints faster than they are downloaded, but each attempt keeps its files. */
const attemptsMax = 10

/**
 * Downloads the newest readable checkpoint at or after `past`.
 * @returns its position; undefined if the backend has none that is recent enough
 * @throws the last failure if none of them is readable
 */
export async function downloadCheckpoint(
  options: DownloadOptions,
  past: number,
): Promise<number | undefined> {
  const { log, logger } = options
  const failed = new Set<string>()
  let failure: unknown
  while (failed.size < attemptsMax) {
    const record = log.checkpoints.kept.findLast(
      kept => kept.applied >= past && !failed.has(ownLogletOf(kept).id),
    )
    if (record === undefined) break
    const { applied, spec } = record
    try {
      await download(options, record)
      return applied
    } catch (error) {
      failure = error
      failed.add(ownLogletOf(record).id)
      const { code, message } = error as NodeJS.ErrnoException
      logger?.warn({ applied, spec, code, error: message }, 'cannot read a checkpoint')
      await log.refresh()
    }
  }
  if (failure !== undefined) throw failure
  return undefined
}

function download(
  { log, disk, checkpointsDir: dir }: DownloadOptions,
  record: CheckpointRecord,
): Promise<void> {
  return log.checkpoints.read(record, reader =>
    receiveCheckpoint(disk, dir, record.applied, [reader.manifest], missing => {
      const names = new Set(missing.map(({ name }) => name))
      return reader.read(
        reader.files.filter(({ name }) => names.has(name)),
        (file, content) => writeDataFile(disk, dir, file, [content]),
      )
    }),
  )
}
