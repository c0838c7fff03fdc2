// Creates the part of a broker that clients reach, with its authenticator and its metrics.

import { randomBytes } from 'node:crypto'
import { annotationOf } from '../../loglets/chain-annotation.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import type { ClusterConfig } from '../cluster/cluster-settings.ts'
import type { OpenBackends } from '../core/backends/open-backends.ts'
import { inheritRetention } from '../core/config/retention-defaults.ts'
import type { Settings } from '../core/config/settings.ts'
import { annotations } from '../core/host/chain-annotations.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { packageCommit, packageVersion } from '../core/host/package-version.ts'
import { Authenticator } from '../core/security/authenticator.ts'
import type { Certificate } from '../core/security/certificate.ts'
import type { Secrets } from '../core/security/open-security.ts'
import type { Application } from '../gateway/application.ts'
import { Gateway } from '../gateway/gateway.ts'
import { CanaryStats } from '../metrics/canary.ts'
import type { Metrics, MetricsOptions } from '../metrics/metrics.ts'
import type { Core } from './open-core.ts'

export interface GatewayParts {
  readonly settings: Settings
  readonly config: ClusterConfig | undefined
  readonly directory: DataDirectory | undefined
  readonly backends: OpenBackends
  readonly applications: readonly Application[]
  readonly secrets: Secrets
  /** The certificate for clients. */
  readonly certificate: Certificate | undefined
  readonly canary: CanaryStats
  readonly logger: BrokerLogger
}

/** The gateway does not listen yet. */
export function createGateway(core: Core, parts: GatewayParts): Gateway {
  const { broker, log, cluster, nodeId, logDirStatus, cordon, gatewayStats } = core
  const { settings, config, directory, applications, secrets, certificate, logger } = parts
  const authenticator = new Authenticator({
    adminToken: secrets.adminToken,
    scopedTokens: secrets.scopedTokens,
    settings,
    keys: broker.security,
    catchUp: () => broker.sync(),
    logger,
    clock: broker.clock,
    random: broker.random,
  })
  let metrics: Metrics | undefined
  const gateway: Gateway = new Gateway({
    broker,
    applications,
    settings: inheritRetention(settings, () => broker.settings),
    version: packageVersion(),
    serverId: `${nodeId}-${randomBytes(4).toString('hex')}`,
    logger,
    stats: gatewayStats,
    authenticator,
    cordon,
    directory: directory && { path: directory.path, copyId: directory.origin.copyId },
    disk: directory && nodeDisk(directory.path),
    logDirs: logDirStatus,
    kafkaClusterId: annotationOf(log.chain, annotations.kafkaClusterId) ?? config?.clusterId,
    storageCopyId: log.chain.copyId,
    kafkaNodeIds: () => annotationOf(log.chain, annotations.kafkaNodeIds),
    openKafka: async context => {
      const { KafkaAdapter } = await import('../kafka/adapter.ts')
      return new KafkaAdapter(context)
    },
    ...(certificate === undefined ? {} : { certificate }),
    ...(cluster === undefined ? {} : { nodes: () => cluster.membership.nodes(), cluster }),
    // A single broker lets clients keep the address that they connected to.
    brokers: () => (config?.listen === undefined ? [] : (cluster?.brokers.live() ?? [])),
    metrics: async (names, isCancelled) => {
      // Loaded at the first scrape, so that a broker without monitoring starts faster.
      const { createMetrics } = await import('../metrics/metrics.ts')
      metrics ??= createMetrics(collectMetricSources(core, parts, gateway, authenticator))
      return metrics.render(names, isCancelled)
    },
  })
  return gateway
}

function collectMetricSources(
  { broker, cluster, nodeId, logDirStatus, logStats, gatewayStats, sorter }: Core,
  { settings, directory, backends, certificate, canary, logger }: GatewayParts,
  { services }: Gateway,
  authenticator: Authenticator,
): MetricsOptions {
  return {
    version: packageVersion(),
    commit: packageCommit(),
    nodeId,
    role: cluster === undefined ? 'broker' : [...settings.roles].sort().join(','),
    perPartition: settings.metricsPerPartition,
    ...(settings.canaryIntervalMs === 0 ? {} : { canary }),
    ...(cluster === undefined ? {} : { replication: cluster.replication }),
    ...(cluster && { links: { view: cluster.links, peers: () => cluster.net.peers() } }),
    broker,
    gateway: gatewayStats,
    applications: registry => services.metrics(registry),
    log: logStats,
    sorter,
    logDirs: logDirStatus,
    logServers: () => cluster?.members().filter(member => member.broker === false) ?? [],
    authFailures: authenticator.failures,
    silences: () => backends.unresponsiveTimes(),
    s3: backends.s3Stats,
    droppedLogLines: () => logger.dropped ?? 0,
    certificates: () => [certificate, cluster?.certificate].filter(each => each !== undefined),
    ...(directory === undefined ? {} : { dataPath: directory.path }),
  }
}
