// The `logloom` package entry point: an embeddable broker.

export { resolveSettings, settingsTable } from './applications/settings.ts'
export { Broker } from './broker.ts'
export type { LogletFactory } from './core/backends/loglet-modules.ts'
export type { ExportedSettings as Settings } from './core/config/settings.ts'
export type { BrokerHealth, HealthStatus } from './core/host/health.ts'
export type { BrokerLogger } from './core/host/logger.ts'
export { type RunningBroker, type StartBrokerOptions, startBroker } from './start/start-broker.ts'
export {
  type RunningLogServer,
  type StartLogServerOptions,
  startLogServer,
} from './start/start-log-server.ts'
