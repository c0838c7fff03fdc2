// Keeps a node stopped that has found that it runs a second log (rpc/contradictions.ts). It has a quorum of its own, so
// after a restart it would acknowledge more writes until the other cluster's nodes have reconnected.

import { readFile, replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../wire/errors.ts'

const dir = 'metastore'
const fileName = 'second-log'

/** Does nothing for other errors. */
export async function recordSecondLog(
  disk: Disk,
  { details, message }: LogloomError,
): Promise<void> {
  if (details.isSecondLog !== true) return
  await replaceFile(disk, dir, fileName, [new TextEncoder().encode(message)])
}

/** @throws LOG_DIVERGED */
export async function rejectSecondLog(disk: Disk): Promise<void> {
  const bytes = await readFile(disk, `${dir}/${fileName}`)
  if (bytes === undefined) return
  const error = new LogloomError('LOG_DIVERGED', new TextDecoder().decode(bytes))
  const alternative = `to keep this log instead, stop those nodes, and delete ${dir}/${fileName} in the data directory`
  throw new LogloomError('LOG_DIVERGED', error.message, {}, { hint: `${error.hint}; ${alternative}` })
}
