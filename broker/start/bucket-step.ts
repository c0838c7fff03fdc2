// Runs a step that changes a bucket before the log is opened.

import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { explainStorageError } from '../cluster/join-storage.ts'
import { openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import { awaitBackend } from '../core/backends/await-backend.ts'
import {
  type OpenBackends,
  type OpenBackendsOptions,
  openBackends,
} from '../core/backends/open-backends.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { FlagListener } from './plan/facts.ts'

export interface BucketStepOptions extends OpenBackendsOptions {
  readonly directory: DataDirectory
  readonly onFlagChecked: FlagListener
  readonly onFatal: (error: Error) => void
}

/** Runs `work` on the metastore that the settings name, with backends of its own, and repeats it after an outage. */
export async function withMetaStore(
  options: BucketStepOptions,
  work: (metaStore: BackendMetaStore, backends: OpenBackends) => Promise<void>,
): Promise<void> {
  const { settings, logger } = options
  const name = settings.storage || settings.fromStorage
  const backends = openBackends({ ...options, directory: undefined })
  try {
    const attempt = (): Promise<void> => work(openDetachedMetaStore(name, backends), backends)
    await awaitBackend(attempt, { clock: nodeClock, logger })
  } catch (error) {
    throw explainStorageError(error as Error)
  } finally {
    await backends.close()
  }
}
