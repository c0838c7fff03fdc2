// The `logloom` package entry point: an embeddable broker.

import type { Settings as AllSettings } from './config/settings.ts'

export { resolveSettings, settingsTable } from './applications/settings.ts'
export type { LogletFactory } from './backends/loglet-modules.ts'
export { Broker } from './broker.ts'
export {
  type RunningLogServer,
  type StartLogServerOptions,
  startLogServer,
} from './cluster/start-log-server.ts'
export type { BrokerHealth, HealthStatus } from './host/health.ts'
export type { BrokerLogger } from './host/logger.ts'
export { type RunningBroker, type StartBrokerOptions, startBroker } from './start/start-broker.ts'

/** These are optional, so that a program that was written before them can still build a `Settings`. */
type Added = 'fromStorage' | 'label' | 'promote' | 'rack' | 'removeMirror'
export type Settings = Omit<AllSettings, Added> & Partial<Pick<AllSettings, Added>>
