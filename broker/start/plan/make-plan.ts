// The part of a start that writes nothing, which `start --dry-run` shares with a real one.

import { dirIdsOf } from '../../../loglets/file/log-dirs.ts'
import { readReplicaDirs } from '../../../loglets/native/replica-metadata.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import type { LogletRegistry } from '../../../loglets/registry.ts'
import {
  backendRegistry,
  type OpenBackends,
  type OpenBackendsOptions,
  openBackends,
} from '../../core/backends/open-backends.ts'
import { DirectoryOrigin } from '../../core/host/directory-origin.ts'
import { checkPaths, readRecords } from '../../core/host/log-dir-files.ts'
import { planLogDirs } from '../../core/host/log-dir-plan.ts'
import { validateSpecs } from '../log-registry.ts'
import type { DirectoryFacts, StartRequest } from './facts.ts'
import { type InspectBucketOptions, inspectBucket } from './inspect-bucket.ts'
import { type PlannedStart, planStart, requireSuitableDirectory } from './plan-start.ts'

/** What each set of backends in one start is opened with. */
export type BackendAccess = Pick<OpenBackendsOptions, 'logger' | 'custom' | 'aws'>

/** Inspects the bucket, if the settings name one, and plans the start. @throws the plan's rejection */
export async function makePlan(
  request: StartRequest,
  directory: DirectoryFacts | undefined,
  access: BackendAccess,
  onOutage: InspectBucketOptions['onOutage'],
): Promise<PlannedStart> {
  const { settings, role } = request
  const namesBucket = role === 'broker' && (settings.storage || settings.fromStorage) !== ''
  if (directory && namesBucket) requireSuitableDirectory(settings, directory)
  const bucket =
    directory && namesBucket
      ? await withReadOnlyBackends({ ...access, settings }, (backends, registry) =>
          inspectBucket({ ...access, settings, directory, backends, registry, onOutage }),
        )
      : undefined
  const plan = planStart(request, directory, bucket)
  if (plan.kind === 'reject') throw plan.error
  if (plan.kind !== 'drill' && plan.kind !== 'logServer')
    await checkSpecs(request, directory, access)
  const usesLogDirs = settings.storage === '' || plan.kind === 'moveToBucket'
  if (directory !== undefined && usesLogDirs) await checkLogDirs(request, directory)
  const objects = bucket && 'objects' in bucket ? bucket.objects : ({ kind: 'pending' } as const)
  return { ...request, plan, directory, bucket, objects }
}

/** The backends reject each write, and have no disk cache. */
export async function withReadOnlyBackends<T>(
  options: BackendAccess & Pick<OpenBackendsOptions, 'settings'>,
  work: (backends: OpenBackends, registry: LogletRegistry) => Promise<T>,
): Promise<T> {
  const backends = openBackends({ ...options, settings: { ...options.settings, readOnly: true } })
  try {
    return await work(backends, backendRegistry(backends.createLogletProviders(undefined)))
  } finally {
    await backends.close()
  }
}

async function checkSpecs(
  { settings, config }: StartRequest,
  directory: DirectoryFacts | undefined,
  access: BackendAccess,
): Promise<void> {
  const localSite = directory === undefined ? 'memory' : 'directory'
  await withReadOnlyBackends({ ...access, settings }, async backends =>
    validateSpecs(
      settings,
      config ? 'cluster' : localSite,
      backends.createLogletProviders(undefined),
    ),
  )
}

/** @throws INVALID_CONFIG, LOG_LOST, DATA_DIR_FOREIGN, DATA_DIR_UNWRITABLE */
async function checkLogDirs(
  { settings: { logDirs, lostLogDirs: lostIds } }: StartRequest,
  { path, owner, content }: DirectoryFacts,
): Promise<void> {
  const isReplicated = owner?.clusterId !== undefined
  const segments = content.kind === 'log' ? content.chain.segments : []
  // A node starts without a missing directory, so its replicas matter only for the ids.
  const replicaDirs =
    isReplicated && lostIds.length > 0 ? await readReplicaDirs(nodeDisk(path)) : []
  const { missing } = planLogDirs({
    directory: { store: owner?.store ?? '', origin: new DirectoryOrigin(path) },
    records: readRecords(path),
    paths: checkPaths(logDirs, path).filter(dir => dir !== path),
    lostIds,
    used: new Set([...segments.flatMap(dirIdsOf), ...replicaDirs.values()]),
  })
  if (missing[0] !== undefined && content.kind === 'log') throw missing[0].error
}
