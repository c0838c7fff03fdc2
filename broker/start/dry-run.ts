// Implements `start --dry-run`. It makes the same plan as a start, and adds read-only forms of the checks that a start
// makes while it opens the log. It binds no port, takes no lock, and contacts no other node.

import { accessSync, constants, existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { type Chain, decodeChain, lastSegment } from '../../loglets/chain.ts'
import { backendOf } from '../../loglets/durability.ts'
import { MirrorPromotedError, restrictToMirror } from '../../loglets/mirror/mirror-metastore.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import { checkAddress } from '../../loglets/virtual-log/occupied.ts'
import { NotOwnerError } from '../../loglets/virtual-log/ownership.ts'
import { LogloomError } from '../../wire/errors.ts'
import { applications } from '../applications/index.ts'
import { resolveSettings } from '../applications/settings.ts'
import { clusterConfigOf, type Role } from '../cluster/cluster-settings.ts'
import { metaStoreKindOf, openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import type { OpenBackends } from '../core/backends/open-backends.ts'
import type { OptionalSettings, Settings } from '../core/config/settings.ts'
import { checkStore } from '../core/engine/check-store.ts'
import { promotedError } from '../core/engine/mirror/mirror-status.ts'
import { findLockConflict } from '../core/host/directory-lock.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { unwritable } from '../core/host/make-directory.ts'
import { openMirrorMetaStore } from './open-mirror.ts'
import { peekStatePosition } from './open-store.ts'
import { describePlan, type PlanDescription } from './plan/describe-plan.ts'
import type { ObjectCheck } from './plan/facts.ts'
import { inspectDirectory } from './plan/inspect-directory.ts'
import { makePlan, withReadOnlyBackends } from './plan/make-plan.ts'
import type { PlannedStart } from './plan/plan-start.ts'
import { type Preflight, preflight } from './preflight.ts'
import { ResourceStack } from './resource-stack.ts'
import { toLogloomError } from './startup-errors.ts'

export interface DryRun extends PlanDescription {
  /** DATA_DIR_LOCKED if a broker is using the directory. The plan then holds once that has stopped. */
  readonly conflict: LogloomError | undefined
}

/** @throws the error with which the start would fail */
export async function dryRun(
  flags: OptionalSettings,
  role: Role,
  logger: BrokerLogger,
): Promise<DryRun> {
  const resources = new ResourceStack(logger)
  try {
    const { request, directory, access } = await (role === 'broker'
      ? preflight({ flags, applications, resources, logger })
      : inspectLogServer(resolveSettings({ flags }), logger))
    const start = await makePlan(request, directory, access, 'report')
    if (directory !== undefined) checkWritable(directory.path)
    const conflict = directory && (await findLockConflict(directory.path))
    const options = { ...access, settings: start.settings }
    return await withReadOnlyBackends(options, async (backends, registry) => {
      await checkSpecs(start, backends, registry)
      // The state store of a running broker cannot be copied.
      const objects = conflict ? start.objects : await checkObjects(start, backends, registry)
      await checkMirror(start, backends, logger)
      return { ...describePlan({ ...start, objects }), conflict }
    })
  } catch (error) {
    throw toLogloomError(error)
  } finally {
    await resources.close()
  }
}

async function inspectLogServer(
  settings: Settings,
  logger: BrokerLogger,
): Promise<Pick<Preflight, 'request' | 'directory' | 'access'>> {
  const request = { settings, config: clusterConfigOf(settings), role: 'logserver' } as const
  return { request, directory: await inspectDirectory(settings), access: { logger } }
}

function checkWritable(path: string): void {
  let existing = path
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing)
  try {
    accessSync(existing, constants.W_OK)
  } catch (error) {
    throw unwritable(path, `cannot write to ${path}`, error)
  }
}

async function checkSpecs(
  { plan, settings, config, directory }: PlannedStart,
  backends: OpenBackends,
  registry: LogletRegistry,
): Promise<void> {
  if (config?.peerSource === 'settings' && directory !== undefined) {
    await metaStoreKindOf(config.metastore, backends).stored(nodeDisk(directory.path))
  }
  if (plan.chain !== undefined) registry.requireProviders(plan.chain)
  if (plan.kind !== 'create') return
  const occupied = await checkAddress({ registry }, settings.loglet)
  if (occupied !== undefined) throw occupied
}

/** Runs the check that the plan has left pending, because it needs the position of the directory's state. */
async function checkObjects(
  { plan: { chain, kind }, settings, directory, objects }: PlannedStart,
  backends: OpenBackends,
  registry: LogletRegistry,
): Promise<ObjectCheck> {
  if (chain === undefined || directory === undefined || objects.kind !== 'pending') return objects
  const isAlone = directory.content.kind === 'log'
  if (isAlone && directory.isCopy) {
    const { spec } = lastSegment(chain)
    if (backendOf(spec) !== undefined) throw new NotOwnerError('copy', spec)
    return objects
  }
  const hasObjects = chain.segments.some(({ spec }) => registry.canInspect(spec))
  if (!hasObjects) return { kind: 'complete', isPartial: false }
  // The chain of an interrupted handover may be outdated.
  if (!isAlone && kind !== 'resume') return objects
  const readChain = async (): Promise<Chain> => {
    if (isAlone) return chain
    const { value } = await openDetachedMetaStore(settings.storage, backends).read()
    return value === undefined ? chain : decodeChain(value)
  }
  const [{ acceptLoss }, applied] = [settings, await peekStatePosition(directory.path)]
  const loss = await checkStore({
    readChain,
    registry,
    clock: nodeClock,
    applied,
    isAlone,
    acceptLoss,
  })
  return loss === undefined ? { kind: 'complete', isPartial: false } : { kind: 'accepted', loss }
}

/** A start finds a promotion once its log is open, so that it can record the fence in its chain. */
async function checkMirror(
  { plan, settings }: PlannedStart,
  backends: OpenBackends,
  logger: BrokerLogger,
): Promise<void> {
  const { mirror } = plan.chain ?? {}
  if (mirror === undefined || mirror.id === settings.removeMirror) return
  try {
    await restrictToMirror(openMirrorMetaStore(mirror.spec, backends), mirror.id).read()
  } catch (error) {
    if (error instanceof MirrorPromotedError) throw promotedError(mirror)
    const fields = { spec: mirror.spec, acks: mirror.acks, error: (error as Error).message }
    logger.warn(fields, 'cannot read the mirror')
  }
}
