// The start of a standalone broker with `fromStorage`: the log's chain moves from a bucket to the data directory
// (loglets/metastore/handover.ts). No record is copied.
//
//   1 promote, if it is a mirror   2 hand the chain over   3 fence the bucket's brokers   4 continue on local disks
//
// The chain keeps its `location` until step 4 (continue-locally.ts) is complete, so a start resumes after a crash.

import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { forgetChain, HandoverRejectedError, handOver } from '../../loglets/metastore/handover.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { LogloomError } from '../../wire/errors.ts'
import { ownChainOf } from '../cluster/standalone-log.ts'
import { featureLevel } from '../core/state/feature-level.ts'
import { type BucketStepOptions, withMetaStore } from './bucket-step.ts'
import { directoryMetaStoreName } from './continue-locally.ts'

/** Steps 2 and 3. @throws DATA_DIR_FOREIGN, LOG_UNAVAILABLE */
export async function leaveStorage(options: BucketStepOptions): Promise<void> {
  const { directory } = options
  const local = new FileMetaStore({ disk: nodeDisk(directory.path), dir: 'metastore' })
  await withMetaStore(options, async from => {
    directory.raiseLevel(featureLevel)
    const { nodeId: node, store } = directory
    const to = { read: local.read.bind(local), write: local.writeAs.bind(local), birth: store }
    const name = directoryMetaStoreName(node)
    const hint = 'start the broker that has the log now'
    await handOver({ from, to, name, node, store }).catch((cause: Error) => {
      if (!(cause instanceof HandoverRejectedError)) throw cause
      throw new LogloomError('DATA_DIR_FOREIGN', cause.message, {}, { cause, hint })
    })
    // A handover succeeds at once if there is no chain, but this start must not create a log.
    if ((await ownChainOf(local)) === undefined) {
      const message = `the log has left ${from.name} during this start`
      throw new LogloomError('DATA_DIR_FOREIGN', message, {}, { hint })
    }
    await from.changeRegistry(registry => registry && { ...registry, brokers: [] })
    await forgetChain(from)
  })
}
