// The Kafka backend: `kafka://` loglets, using this broker's credentials. The client is loaded on first use.

import { withoutOptions } from '../../../loglets/backend-address.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import type { LogletProvider } from '../../../loglets/contract.ts'
import { parseKafkaAddress } from '../../../loglets/kafka/address.ts'
import type { KafkaClient, KafkaLogletProvider } from '../../../loglets/kafka/kafka-provider.ts'
import { majority } from '../../../loglets/majority.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Settings } from '../config/settings.ts'
import { finding } from '../host/health.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Backend } from './backend.ts'
import { type BackendStatus, outageFindings } from './backend-monitor.ts'
import { readAuth, readTls } from './credentials.ts'

/** A changed setting may affect thousands of topics. */
const problemsShownMax = 5

export function kafkaBackend(settings: Settings, caches: CachePool, logger: BrokerLogger): Backend {
  const credentials = {
    auth: () => readAuth(settings, 'kafka'),
    tls: () => readTls(settings, 'kafka'),
  }
  let provider: KafkaLogletProvider | undefined
  let loading: Promise<KafkaLogletProvider> | undefined
  const load = async (): Promise<KafkaLogletProvider> => {
    const [{ KafkaLogletProvider }, { connectKafka }] = await Promise.all([
      import('../../../loglets/kafka/kafka-provider.ts'),
      import('../../../loglets/kafka/connection.ts'),
    ])
    provider = new KafkaLogletProvider({
      connect: (host, address) => connectKafka(host, address, credentials),
      caches,
      clock: nodeClock,
      random: nodeRandom,
      onProblem: problem => logger.warn({ problem }, 'a Kafka topic of the log is unsafe'),
    })
    return provider
  }
  const loaded = (): Promise<KafkaLogletProvider> => (loading ??= load())
  const loglets: LogletProvider = {
    kind: 'kafka',
    scope: 'cluster',
    volatile: false,
    addressed: true,
    validate: ({ address = '' }) => void parseKafkaAddress(address),
    properties: ({ address = '' }) => {
      const { replicas, partitions: stripes = 'auto' } = parseKafkaAddress(address)
      const durability =
        replicas === 1
          ? 'acked records are in the memory of one Kafka node, which does not sync them: ' +
            'a power failure there loses the latest ones, and a disk failure all'
          : `acked records are in the memory of at least ${majority(replicas)} of ${replicas} Kafka replicas, ` +
            'which do not sync them: a simultaneous power failure on those loses the latest ones'
      const location = withoutOptions(address)
      return { durability, replicas, stripes, location, unsyncedMs: Infinity }
    },
    prove: async params => (await loaded()).prove(params),
    list: async params => (await loaded()).list(params),
    create: async (id, params) => (await loaded()).create(id, params),
    open: async (id, params) => (await loaded()).open(id, params),
    remove: async (id, params) => (await loaded()).remove(id, params),
  }
  return {
    kind: 'kafka',
    createLogletProvider: () => loglets,
    monitors: () => provider?.clients.map(statusOf) ?? [],
    close: async () => (await loading)?.close(),
  }
}

/** Reports the longest wait, because one partition can be unavailable while the others respond. */
function statusOf({ cluster, audit }: KafkaClient): BackendStatus {
  const wait = cluster.longestWait
  const unresponsiveMs = wait === undefined ? 0 : nodeClock.now() - wait.since
  return {
    unresponsiveMs,
    findings: () => [
      ...(cluster.isThrottled
        ? [
            finding(
              'BACKEND_UNRESPONSIVE',
              `raise this broker's quotas on ${cluster.name}: it throttles the log`,
            ),
          ]
        : outageFindings(cluster.name, unresponsiveMs, wait?.reason)),
      ...audit.problems
        .slice(0, problemsShownMax)
        .map(problem => finding('BACKEND_MISCONFIGURED', problem)),
    ],
  }
}
