// Validates the settings of a start, and the files and modules that they name. It writes nothing.

import type { Engines } from '../../loglets/backends.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { resolveSettings } from '../applications/settings.ts'
import { clusterConfigOf, readFormerClusterSecret } from '../cluster/cluster-settings.ts'
import { AwsEnvironment } from '../core/backends/aws-environment.ts'
import { checkCredentials } from '../core/backends/credentials.ts'
import { LogletModules } from '../core/backends/loglet-modules.ts'
import type { OptionalSettings, Settings } from '../core/config/settings.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { checkBind } from '../core/security/bind.ts'
import type { Certificate } from '../core/security/certificate.ts'
import {
  checkSecrets,
  openCertificate,
  type SecretsOptions,
} from '../core/security/open-security.ts'
import type { Application } from '../gateway/application.ts'
import { withoutOldLog } from './old-deployment.ts'
import type { DirectoryFacts, StartRequest } from './plan/facts.ts'
import { inspectDirectory } from './plan/inspect-directory.ts'
import type { BackendAccess } from './plan/make-plan.ts'
import type { ResourceStack } from './resource-stack.ts'

export interface PreflightOptions {
  readonly flags: OptionalSettings
  readonly applications: readonly Application[]
  readonly engines?: Engines | undefined
  readonly resources: ResourceStack
  readonly logger: BrokerLogger
}

export interface Preflight {
  readonly request: StartRequest
  /** The settings that the broker runs with, once its log is where they say. */
  readonly settings: Settings
  /** It is undefined for a broker that keeps nothing on disk. */
  readonly directory: DirectoryFacts | undefined
  readonly modules: LogletModules
  readonly access: BackendAccess
  readonly certificate: Certificate | undefined
  readonly secretsOptions: SecretsOptions
}

/** @throws INVALID_CONFIG, INVALID_SPEC, INSECURE_PUBLIC_BIND, SQL_UNAVAILABLE, DATA_DIR_* */
export async function preflight(options: PreflightOptions): Promise<Preflight> {
  const { flags, applications, engines, resources, logger } = options
  const given = resolveSettings({ flags })
  const settings = given.storage === '' ? given : withoutOldLog(given)
  checkBind(settings)
  for (const application of applications) application.checkSettings?.(settings)
  const config = clusterConfigOf(settings)
  checkCredentials(settings)
  const modules = resources.use(new LogletModules(logger))
  await modules.load(settings.logletModules, engines?.loglets)
  for (const spec of [settings.loglet, settings.tierTo]) modules.rejectSecrets(spec)
  const custom = {
    registers: engines?.registers ?? [],
    loglets: [...(engines?.loglets ?? []), ...modules.providers],
  }
  const inMemory = flags.data === undefined && settings.loglet.split(',')[0] === 'memory'
  const directory = inMemory ? undefined : await inspectDirectory(given)
  const certificate = resources.use(openCertificate(settings, logger))
  const secretsOptions: SecretsOptions = {
    settings,
    cluster: config,
    directory: directory?.path,
    isJoining: directory?.hasState === false && config?.join === true,
    formerClusterSecret: readFormerClusterSecret(settings),
    clock: nodeClock,
    logger,
  }
  checkSecrets(secretsOptions)
  const request = { settings: given, config, role: 'broker' } as const
  const access = { logger, custom, aws: new AwsEnvironment(logger, nodeClock) }
  return { request, settings, directory, modules, access, certificate, secretsOptions }
}
