// One incarnation of a simulated broker with its production gateway, which listens on no port.

import type { Broker } from '../../../broker/broker.ts'
import type { Settings } from '../../../broker/core/config/settings.ts'
import type { BrokerLogger } from '../../../broker/core/host/logger.ts'
import { previousRelease } from '../../../broker/core/host/release-level.ts'
import { Authenticator } from '../../../broker/core/security/authenticator.ts'
import { ScopedTokens } from '../../../broker/core/security/scoped-tokens.ts'
import { GatewayStats } from '../../../broker/core/stats/stats.ts'
import type { Application, Services } from '../../../broker/gateway/application.ts'
import { Gateway, type GatewayOptions } from '../../../broker/gateway/gateway.ts'
import type { ServiceContext } from '../../../broker/service/context.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Process } from '../world.ts'

/** Grants full access with `authentication: 'required'`. */
export const adminToken = `lla_${'a'.repeat(43)}`
const signingKey = new Uint8Array(32)

export interface ServiceNodeOptions extends Pick<GatewayOptions, 'cluster' | 'nodes' | 'disk'> {
  readonly name: string
  readonly process: Process
  readonly broker: Broker
  readonly settings: Settings
  readonly logger: BrokerLogger
  readonly applications: readonly Application[]
  readonly directory: ServiceContext['directory']
  readonly brokers: ServiceContext['brokers']
}

export class ServiceNode {
  readonly name: string
  readonly process: Process
  readonly broker: Broker
  readonly gateway: Gateway
  readonly context: ServiceContext
  readonly services: Services
  /** Resolves when the process crashes. */
  readonly died: Promise<void>
  onCrash: () => void = () => {}

  constructor({ name, process, ...options }: ServiceNodeOptions) {
    const { broker, settings, logger } = options
    this.name = name
    this.process = process
    this.broker = broker
    this.died = new Promise(resolve => {
      this.onCrash = resolve
    })
    const matches = (token: string): boolean => token === adminToken
    this.gateway = new Gateway({
      ...options,
      version: previousRelease,
      serverId: `${name}-${broker.random.hex(4)}`,
      stats: new GatewayStats(settings.metricsTopicsMax),
      metrics: () => Promise.reject(new Error('HTTP is not simulated')),
      authenticator: new Authenticator({
        settings,
        logger,
        adminToken: { file: '', created: false, id: 'admin', signingKey, matches },
        scopedTokens: new ScopedTokens(signingKey),
        keys: broker.security,
        catchUp: () => broker.sync(),
        clock: process,
        random: broker.random,
      }),
    })
    this.context = this.gateway.context
    this.services = this.gateway.services
    this.gateway.start()
  }

  /** Waits for work that runs in this process. @throws CONNECTION_CLOSED if the process crashes first */
  race<T>(work: Promise<T>): Promise<T> {
    const crashed = this.died.then(() => {
      throw new LogloomError('CONNECTION_CLOSED', `${this.name} crashed`)
    })
    return Promise.race([crashed, work])
  }
}
