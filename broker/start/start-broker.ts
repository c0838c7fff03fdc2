// Starts a broker. `logloom start` calls it, and applications can embed it in their tests:
// `startBroker({ loglet: 'memory', port: 0 })` needs no directory and loads neither LMDB nor pino.
//
//   writes nothing   preflight.ts validates the settings; plan/ inspects the directory and the bucket, and decides
//   writes           executors.ts prepares both; open-core.ts, open-gateway.ts and run-broker.ts open the broker

import type { Engines } from '../../loglets/backends.ts'
import { isStoreFull, releaseBallast } from '../../loglets/block/ballast.ts'
import { CachePool } from '../../loglets/cache/cache-pool.ts'
import { declareMemoryLimit } from '../../loglets/ports/node-memory-limit.ts'
import { applications as registered } from '../applications/index.ts'
import { NodeNameTakenError } from '../cluster/discovery.ts'
import { type OpenBackends, openBackends } from '../core/backends/open-backends.ts'
import { checkRetentionUnit } from '../core/config/missing-unit.ts'
import type { OptionalSettings, SettingName, Settings } from '../core/config/settings.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { restrictAccess } from '../core/host/restrict-access.ts'
import { budgetBytes } from '../core/load/memory-budget.ts'
import type { Certificate } from '../core/security/certificate.ts'
import { openSecrets } from '../core/security/open-security.ts'
import type { Application } from '../gateway/application.ts'
import { Gateway } from '../gateway/gateway.ts'
import { reservePorts } from '../gateway/listen-on.ts'
import { CanaryStats } from '../metrics/canary.ts'
import { type Executor, executorOf } from './executors.ts'
import { readFormerBucket } from './log-provenance.ts'
import { openCore } from './open-core.ts'
import { createGateway } from './open-gateway.ts'
import { createFlagListener, describePlan, logPlan } from './plan/describe-plan.ts'
import { makePlan } from './plan/make-plan.ts'
import type { PlannedStart } from './plan/plan-start.ts'
import {
  DirectoryChangedError,
  openPlannedDirectory,
  requireUnlocked,
} from './planned-directory.ts'
import { type Preflight, preflight } from './preflight.ts'
import { ResourceStack } from './resource-stack.ts'
import { startWithRestarts } from './restart.ts'
import { type RunningBroker, runBroker } from './run-broker.ts'
import { unsupportedRuntimeError } from './runtime.ts'
import { retryReadErrors, toLogloomError } from './startup-errors.ts'
import { unknownOptionError } from './unknown-options.ts'

export interface StartBrokerOptions extends OptionalSettings {
  readonly logger?: BrokerLogger
  /** Custom storage backends: additional kinds of loglets and metastores. */
  readonly engines?: Engines
  /** Called when storage has failed and no write can be acknowledged any more. The default ends the process. */
  readonly onFatal?: (error: Error) => void
  /** Called when the broker has stopped because its node was removed from the cluster. */
  readonly onRemoved?: () => void
  /** Receives `reloadCertificates` as soon as the certificates are loaded: a node may wait long for its cluster. */
  readonly onCertificates?: (reload: () => void) => void
  /**
   * Starts a new log's topic ids at a random number, as `logloom start` does, so that older SDKs and HTTP clients can
   * tell its topics from those of an earlier log. By default they start at 1, which tests may rely on.
   */
  readonly randomTopicIds?: boolean
}

const otherOptions: Record<Exclude<keyof StartBrokerOptions, SettingName>, true> = {
  chosenRetention: true,
  logger: true,
  engines: true,
  onFatal: true,
  onRemoved: true,
  onCertificates: true,
  randomTopicIds: true,
}

export type { RunningBroker }

const silent: BrokerLogger = { info: () => {}, warn: () => {}, error: () => {} }

/**
 * Starts a broker and resolves once it accepts clients. With `loglet: 'memory'` and no `data`, nothing is written to
 * disk.
 * @throws LogloomError: INVALID_CONFIG, INVALID_SPEC, PORT_IN_USE, DATA_DIR_*, INSECURE_PUBLIC_BIND, LOG_LOST,
 *   SQL_UNAVAILABLE
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  for (const [name, value] of Object.entries(options)) checkRetentionUnit(name, value)
  return startResolvedBroker(options)
}

/** Like {@link startBroker}, for settings whose units have been converted. */
export function startResolvedBroker(options: StartBrokerOptions): Promise<RunningBroker> {
  return startBrokerWith(registered, options)
}

/** Like {@link startBroker}, for tests that add an application. */
export function startBrokerWith(
  applications: readonly Application[],
  options: StartBrokerOptions,
): Promise<RunningBroker> {
  const unsupported = unsupportedRuntimeError()
  if (unsupported !== undefined) return Promise.reject(unsupported)
  const unknown = unknownOptionError(options, Object.keys(otherOptions))
  if (unknown !== undefined) return Promise.reject(unknown)
  const lastRun: LastRun = {}
  return startWithRestarts(
    (changed, onFatal) =>
      retryReadErrors(
        () => startOnce({ ...options, ...changed, onFatal }, applications, lastRun),
        options.logger ?? silent,
      ),
    options.onFatal ?? throwLater,
    options.logger ?? silent,
  )
}

/** What a restart within the process knows about the run before it. */
interface LastRun {
  incarnation?: string
  /** Replaces the default node name, which another host uses. */
  node?: string
}

/** What one attempt to start has been given. */
interface Attempt extends Required<Omit<StartBrokerOptions, keyof Settings | 'engines'>> {
  readonly flags: OptionalSettings
  readonly engines: Engines | undefined
  readonly applications: readonly Application[]
  readonly lastRun: LastRun
  readonly resources: ResourceStack
}

/** The bucket was full, and the start has deleted objects that only reserve space. */
class BallastReleasedError extends Error {
  override readonly name = 'BallastReleasedError'
}

/** Repeats an attempt whose obstacle is gone. */
async function startOnce(
  options: StartBrokerOptions & Pick<Attempt, 'onFatal'>,
  applications: readonly Application[],
  lastRun: LastRun,
): Promise<RunningBroker> {
  const {
    logger = silent,
    engines,
    onFatal: report,
    onCertificates = () => {},
    onRemoved = () => {},
    randomTopicIds = false,
    ...given
  } = options
  const onFatal = (error: Error): void => report(toLogloomError(error) as Error)
  for (;;) {
    const flags = lastRun.node ? { ...given, node: lastRun.node } : given
    const resources = new ResourceStack(logger)
    try {
      return await planAndRun({
        flags,
        applications,
        engines,
        randomTopicIds,
        lastRun,
        resources,
        logger,
        onFatal,
        onCertificates,
        onRemoved,
      })
    } catch (error) {
      await resources.closeAfterFailure()
      if (error instanceof BallastReleasedError || error instanceof DirectoryChangedError) continue
      if (!(error instanceof NodeNameTakenError)) throw toLogloomError(error)
      logger.warn({ node: error.uniqueName }, error.message)
      lastRun.node = error.uniqueName
      delete lastRun.incarnation
    }
  }
}

async function planAndRun(attempt: Attempt): Promise<RunningBroker> {
  const { applications, resources, logger, onFatal } = attempt
  let directory: DataDirectory | undefined
  // The directory is released last, because another process may lock it immediately.
  resources.defer(() => directory?.release())
  const checked = await preflight(attempt)
  const { request, settings, access, modules } = checked
  resources.defer(declareMemoryLimit(settings.memoryLimitBytes))
  const certificates = new Set([checked.certificate])
  attempt.onCertificates(() => reloadAll(certificates))
  if (checked.directory !== undefined) await requireUnlocked(checked.directory)
  // A start that cannot listen must not fence a running broker, move a log or join a cluster.
  const otherPorts = applications.flatMap(({ ports = [] }) => ports)
  const releasePorts = await reservePorts(settings, otherPorts)
  resources.defer(releasePorts)
  // TCP probes must fail while a standalone broker waits for a bucket.
  if (request.config === undefined) await releasePorts()

  const start = await makePlan(request, checked.directory, access, 'wait')
  const executor = executorOf(start)
  directory = start.directory && (await openPlannedDirectory(start, executor.owner, onFatal))
  if (directory !== undefined) await restrictAccess(directory.path, logger)
  logPlan(describePlan(start), logger)

  const { custom, aws } = access
  const caches = new CachePool(budgetBytes(settings.memoryBudgetBytes))
  const backends = resources.use(
    openBackends({
      settings,
      directory,
      custom,
      aws,
      caches,
      moduleMonitors: modules.monitors,
      logger,
    }),
  )
  try {
    const opened = { directory, backends, caches, certificates, releasePorts }
    return await execute(start, executor, attempt, checked, opened)
  } catch (error) {
    const bucket = isStoreFull(error) && backends.quotaStore(settings.storage || settings.loglet)
    throw bucket && (await releaseBallast(bucket)) > 0 ? new BallastReleasedError() : error
  }
}

/** What an attempt has opened before it runs its plan. */
interface OpenParts {
  readonly directory: DataDirectory | undefined
  readonly backends: OpenBackends
  readonly caches: CachePool
  readonly certificates: Set<Certificate | undefined>
  readonly releasePorts: () => Promise<void>
}

async function execute(
  start: PlannedStart,
  executor: Executor,
  { applications, randomTopicIds, lastRun, resources, logger, onFatal, onRemoved }: Attempt,
  { settings, access, modules, certificate, secretsOptions }: Preflight,
  { directory, backends, caches, certificates, releasePorts }: OpenParts,
): Promise<RunningBroker> {
  const { config } = start
  const onFlagChecked = createFlagListener(start, logger)
  if (directory !== undefined) {
    const { custom, aws } = access
    const options = {
      settings: start.settings,
      directory,
      custom,
      aws,
      logger,
      onFatal,
      onFlagChecked,
    }
    for (const step of executor.prepare) await step(options)
  }
  const leftBucketAt = directory && readFormerBucket(directory.path)?.leftAt
  const secrets = openSecrets({ ...secretsOptions, leftBucketAt })
  let gateway: Gateway | undefined
  const core = await openCore(executor, {
    settings,
    directory,
    backends,
    caches,
    modules,
    applications,
    randomTopicIds,
    resources,
    logger,
    onFatal,
    sharedToken: config && settings.adminTokenFile !== '' ? secrets.adminToken : undefined,
    previousIncarnation: lastRun.incarnation,
    findings: () => [
      ...(certificate?.findings(Date.now()) ?? []),
      ...(gateway?.services.findings() ?? []),
    ],
    onFlagChecked,
    beforeLog: async node => {
      if (node === undefined) return
      certificates.add(node.certificate)
      lastRun.incarnation = node.incarnation
      // TCP probes must fail while a node waits for a quorum. One that fences its predecessor must keep its ports.
      if (node.fence === undefined) await releasePorts()
    },
  })
  const canary = new CanaryStats()
  gateway = createGateway(core, {
    settings,
    config,
    directory,
    backends,
    applications,
    secrets,
    certificate,
    canary,
    logger,
  })
  await releasePorts()
  return runBroker(core, gateway, {
    settings,
    config,
    directory,
    certificate,
    canary,
    resources,
    logger,
    onFatal,
    onRemoved,
    reloadCertificates: () => reloadAll(certificates),
  })
}

function reloadAll(certificates: Iterable<Certificate | undefined>): void {
  for (const certificate of certificates) certificate?.reload()
}

function throwLater(error: Error): void {
  setImmediate(() => {
    throw error
  })
}
