// The `logloom` package entry point: an embeddable broker.

// Its declarations add the applications' settings to `StartBrokerOptions`.
import './applications/settings.ts'

export type { LogletFactory } from './core/backends/loglet-modules.ts'
export type { BrokerHealth, HealthStatus } from './core/host/health.ts'
export type { BrokerLogger } from './core/host/logger.ts'
export { type RunningBroker, type StartBrokerOptions, startBroker } from './start/start-broker.ts'
