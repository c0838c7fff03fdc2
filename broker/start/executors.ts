// The steps that run each plan of plan/plan-start.ts. Each can be repeated after a crash.

import type { Chain } from '../../loglets/chain.ts'
import { detachCopy } from '../cluster/storage-copy.ts'
import { claimAsCache } from '../cluster/storage-directory.ts'
import { noCluster, readOnlyOwner } from '../core/host/cluster-file.ts'
import type { OpenOptions } from '../core/host/data-directory.ts'
import { type BucketStepOptions, withMetaStore } from './bucket-step.ts'
import { continueLocally, finishLeaving } from './continue-locally.ts'
import { nodeSteps, standaloneSteps } from './core-steps.ts'
import { leaveStorage } from './leave-storage.ts'
import { recordCreatedHere, recordFormerBucket } from './log-provenance.ts'
import { moveToStorage } from './move-to-storage.ts'
import type { CoreSteps } from './open-core.ts'
import { showsLocalCreation } from './plan/facts.ts'
import type { PlannedStart } from './plan/plan-start.ts'
import { promote } from './promote.ts'
import { openReadOnlyBroker, openReadOnlyLog, resetReadOnlyDirectory } from './read-only-log.ts'
import { keepSecretFiles, renameStraySecrets } from './secret-files.ts'
import { applyStorageOptions } from './storage-options.ts'

type Step = (options: BucketStepOptions) => Promise<void> | void

export interface Executor extends CoreSteps {
  /** Whom the data directory belongs to. */
  readonly owner: Pick<OpenOptions, 'membership' | 'initialOwner'>
  /** These steps change the directory and the bucket, in this order, before the log is opened. */
  readonly prepare: readonly Step[]
}

export function executorOf(start: PlannedStart): Executor {
  const { plan, objects } = start
  const promoteMirror: Step = options => promote(options, objects)
  switch (plan.kind) {
    case 'create':
    case 'resume':
      if (plan.site === 'bucket') return { ...inBucket(start, []), objects }
      return plan.site === 'cluster' ? inCluster(start) : inDirectory(start)
    case 'join':
    case 'logServer':
      return inCluster(start)
    case 'importLog':
      return { ...nodeSteps(start.config), imported: plan.chain, owner: {}, prepare: [] }
    case 'moveToBucket':
      return inBucket(start, [options => moveToStorage(options, plan.from)])
    case 'awaitMove':
      return inBucket(start, [])
    case 'detachCopy':
      return inBucket(start, [detach])
    case 'promote':
      return inBucket(
        start,
        plan.promotion.of === 'copy' ? [detach, promoteMirror] : [promoteMirror],
      )
    case 'leaveBucket':
      return leaving(plan.chain, [
        ({ settings, directory, logger }) => renameStraySecrets(settings, directory.path, logger),
        keepSecrets,
        ...(plan.promotion ? [promoteMirror] : []),
        leaveStorage,
      ])
    case 'finishLeaving':
      return leaving(plan.chain, [])
    case 'drill':
      return { ...drill, objects }
    default:
      return plan satisfies never
  }
}

const standalone: Executor = { ...standaloneSteps, owner: { membership: noCluster }, prepare: [] }

const drill: Executor = {
  owner: { initialOwner: readOnlyOwner },
  prepare: [({ directory }) => resetReadOnlyDirectory(directory)],
  openLog: openReadOnlyLog,
  openBroker: openReadOnlyBroker,
}

const keepSecrets: Step = ({ settings, directory, logger }) =>
  keepSecretFiles(settings, directory.path, logger)

const detach: Step = options =>
  withMetaStore(options, metaStore => detachCopy(metaStore, options.logger))

function inDirectory({ plan: { chain }, settings, directory: facts }: PlannedStart): Executor {
  const prepare: Step[] = []
  if (chain === undefined || showsLocalCreation(chain)) {
    prepare.push(({ directory, logger }) => recordCreatedHere(directory.path, logger))
  }
  // The start that took the log over may have lacked a secret.
  if (settings.fromStorage !== '' && facts?.formerBucket !== undefined) prepare.push(keepSecrets)
  return { ...standalone, prepare }
}

function inCluster({ config, settings: { clusterId, node: nodeId } }: PlannedStart): Executor {
  return { ...nodeSteps(config), owner: { membership: { clusterId, nodeId } }, prepare: [] }
}

function inBucket({ config, settings }: PlannedStart, steps: readonly Step[]): Executor {
  const { clusterId, storage } = settings
  return {
    ...nodeSteps(config),
    // A cache is not tied to a node.
    owner: { initialOwner: { clusterId, nodeId: config?.self, storage } },
    prepare: [...steps, ({ directory }) => claimAsCache(directory, settings)],
    finish: ({ broker }, { logger }) => applyStorageOptions(broker, storage, logger),
  }
}

function leaving({ location = '' }: Chain, steps: readonly Step[]): Executor {
  return {
    ...standalone,
    prepare: [...steps, ({ directory }) => recordFormerBucket(directory.path, location)],
    beforeBroker: (log, { settings, logger }) => continueLocally(log, settings.loglet, logger),
    finish: ({ log, broker }, { logger }) => finishLeaving(log, broker, logger),
  }
}
