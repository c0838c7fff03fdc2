// The `logloom` package entry point: an embeddable broker.

export { resolveSettings, settingsTable } from './applications/settings.ts'
export type { LogletFactory } from './backends/loglet-modules.ts'
export { Broker } from './broker.ts'
export type { ExportedSettings as Settings } from './config/settings.ts'
export type { BrokerHealth, HealthStatus } from './host/health.ts'
export type { BrokerLogger } from './host/logger.ts'
export { type RunningBroker, type StartBrokerOptions, startBroker } from './start/start-broker.ts'
export {
  type RunningLogServer,
  type StartLogServerOptions,
  startLogServer,
} from './start/start-log-server.ts'
