// The service side of an application (architecture.md 5.6): what it adds to the gateway. Its operations pass through
// the same request pipeline as the built-in ones, so they are authorized, admitted, audited and measured alike.

import type { Frame } from '../../wire/frames/frame.ts'
import type { PortSetting, Settings } from '../core/config/settings.ts'
import { type TopicSettings, withTopicSettings } from '../core/config/topic-settings.ts'
import type { Task } from '../core/host/background-tasks.ts'
import type { Finding } from '../core/host/health.ts'
import { noSchemas, type SchemaLookup } from '../core/schemas/schema-lookup.ts'
import type { StateApplication } from '../core/state/application.ts'
import type { MetricRegistry } from '../core/stats/metric-registry.ts'
import type { ApplicationContext } from '../service/application-context.ts'
import type { Caller } from '../service/caller.ts'
import type { HandlerContext, Restorer } from '../service/context.ts'
import type { ManagedTopicHooks, ServiceRules, TopicServiceHooks } from '../service/topic-hooks.ts'
import type { HttpRequest } from './http/request.ts'
import type { Route } from './http/routes.ts'
import {
  operations as builtInOperations,
  type FrameOperation,
  type SessionOperation,
} from './operations.ts'
import type { SocketProtocol } from './protocol-detection.ts'
import { type TransactionPart, transactionOperation } from './transaction.ts'

/** One that needs more than the `ApplicationContext` is an exception, which test/repo/applications.test.ts lists. */
export interface Application<Context = ApplicationContext> {
  /** Absent if it only uses the operations of others. */
  readonly state?: StateApplication
  /** The settings of its listeners, whose ports are reserved before the log is opened. */
  readonly ports?: readonly PortSetting[]
  /** Called before the data directory is opened. @throws if the application cannot run with these settings */
  checkSettings?(settings: Settings): void
  /** Called once for each broker, before it accepts clients. */
  start(context: Context): ApplicationService
}

export interface ApplicationService extends Restorer {
  /** For an application that owns topics. */
  readonly topics?: TopicServiceHooks
  readonly managedTopics?: ManagedTopicHooks | undefined
  /** For an application that restricts the changes to topics and to the log. */
  readonly rules?: ServiceRules
  /** Its topic settings. Their names start with `logloom.`. */
  readonly topicSettings?: TopicSettings
  /** Fields of the `health` response, by which clients detect it. */
  readonly capabilities?: Frame
  /** WebSocket operations, by name. */
  readonly operations?: Readonly<Record<string, AnyOperation>>
  /** Its part of a client's transaction. The part's operation also accepts the parts of earlier applications. */
  readonly transaction?: TransactionPart
  /** HTTP routes. They are listed in /openapi.json. */
  readonly routes?: readonly Route[]
  /** The OpenAPI schemas that its routes refer to, by name. */
  readonly schemas?: Readonly<Record<string, object>>
  /** The schemas with which records are decoded, unless `schemaRegistryUrl` is set. */
  readonly schemaLookup?: SchemaLookup
  /** Wire protocols that share the main port. */
  readonly protocols?: readonly SocketProtocol[]
  /** Wire protocols with a port of their own. */
  readonly listeners?: readonly ProtocolListener[]
  /** They run on each broker that is not read-only. Check `broker.isLeader` for cluster-wide work. */
  readonly tasks?: readonly Task[]
  /** For `health`. */
  findings?(): readonly Finding[]
  /** Declares its metrics, at the first scrape. */
  metrics?(registry: MetricRegistry): void
  /** Called on shutdown, after all clients have disconnected. */
  close?(): void
}

/** The gateway binds the port on `host`, and does TLS and connection limits as on the main port. */
export interface ProtocolListener extends Pick<SocketProtocol, 'accept'> {
  /** The setting that gives the port. */
  readonly setting: PortSetting
}

export type ApplicationOperation<R> = FrameOperation<R, Caller, ApplicationContext>
export type ApplicationRoute = Route<ApplicationRequest>
export type ApplicationRequest = Omit<HttpRequest, 'context'> & { context: ApplicationContext }

/** A {@link FrameOperation} with any request type. */
export interface AnyOperation extends Omit<FrameOperation<never>, 'parse'> {
  readonly parse: FrameOperation<unknown>['parse']
}

/** The services of all applications together. `operations` includes the built-in ones. */
export interface Services
  extends Required<
    Omit<ApplicationService, 'operations' | 'topics' | 'rules' | 'transaction' | keyof Restorer>
  > {
  /** By the name of the state. */
  readonly restorers: ReadonlyMap<string | undefined, Restorer>
  readonly topics: readonly TopicServiceHooks[]
  readonly rules: readonly ServiceRules[]
  readonly operations: Readonly<Record<string, SessionOperation>>
}

/** Starts the applications and combines their services. @throws if two operations have the same name */
export function startApplications(
  applications: readonly Application[],
  context: HandlerContext,
): Services {
  const services = applications.map(application => application.start(context))
  const operations: Record<string, SessionOperation> = Object.fromEntries(builtInOperations)
  const added = services.flatMap(each => Object.entries(each.operations ?? {}))
  const parts = services.flatMap(({ transaction }) => transaction ?? [])
  for (const [i, part] of parts.entries())
    added.push([part.operation, transactionOperation(part, parts.slice(0, i))])
  for (const [name, operation] of added) {
    if (name in operations) throw new Error(`the operation ${name} already exists`)
    operations[name] = operation as SessionOperation
    context.stats.operations.set(name, new Map([['ok', 0]]))
  }
  return {
    operations,
    routes: services.flatMap(({ routes = [] }) => routes),
    schemas: Object.fromEntries(services.flatMap(({ schemas = {} }) => Object.entries(schemas))),
    schemaLookup: services.find(service => service.schemaLookup)?.schemaLookup ?? noSchemas,
    protocols: services.flatMap(({ protocols = [] }) => protocols),
    listeners: services.flatMap(({ listeners = [] }) => listeners),
    restorers: new Map(services.map((service, i) => [applications[i]?.state?.name, service])),
    tasks: services.flatMap(({ tasks = [] }) => tasks),
    findings: () => services.flatMap(service => service.findings?.() ?? []),
    metrics: registry => {
      for (const service of services) service.metrics?.(registry)
    },
    close: () => {
      for (const service of services) service.close?.()
    },
    topics: services.flatMap(({ topics }) => topics ?? []),
    managedTopics: services.find(service => service.managedTopics)?.managedTopics,
    topicSettings: withTopicSettings(services.map(service => service.topicSettings ?? {})),
    capabilities: Object.assign({}, ...services.map(service => service.capabilities)),
    rules: services.flatMap(({ rules }) => rules ?? []),
  }
}
