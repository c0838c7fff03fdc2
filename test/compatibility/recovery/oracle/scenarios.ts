// The situations in which an event can find a client. Each is a cell of its own, with its own topics.

import type { Client } from '../../../../client/index.ts'
import type { ClientContext, RecoveryClient, RunningClient } from '../types.ts'

export interface ScenarioContext extends ClientContext {
  /** Whether the work of `start` must survive the event. */
  readonly keepsStart: boolean
  /** New clients use the same topics before this one reconnects, and reach its offsets, revisions and sequences. */
  readonly isOvertaken: boolean
}

export interface ScenarioClient extends Omit<RecoveryClient, 'start'> {
  readonly start: (context: ScenarioContext) => Promise<RunningClient>
}

/** A `new` client starts after the recovery point, so its topics and ids may be lost. An `idle` one loses nothing. */
export const allScenarios = [
  'ahead',
  'overtaken',
  'new',
  'new-overtaken',
  'idle-overtaken',
] as const
export type Scenario = (typeof allScenarios)[number]

/** The default suits a client that shares most of its code with one that runs in all scenarios. */
export function inScenarios(
  client: ScenarioClient,
  selected: readonly Scenario[] = ['overtaken', 'new'],
): readonly RecoveryClient[] {
  return selected.map(scenario => ({
    ...client,
    name: `${client.name}.${scenario}`,
    // Only this scenario's ids are issued first, both in the lost part and after the event.
    goesFirst: event =>
      client.goesFirst?.(event) === true &&
      scenario === (event.loses === 'everything' ? 'overtaken' : 'new-overtaken'),
    start: async context => {
      const [isNew, isIdle] = [scenario.startsWith('new'), scenario.startsWith('idle')]
      const isOvertaken = scenario.endsWith('overtaken')
      const { loses } = context.event
      const keepsStart = isNew ? loses === 'nothing' : loses !== 'everything'
      const start = (): Promise<RunningClient> =>
        client.start({ ...context, keepsStart, isOvertaken })
      let running = isNew ? undefined : await start()
      return {
        advance: async () => {
          running ??= await start()
          if (!isIdle) await running.advance()
        },
        interrupt: () => isIdle || running?.interrupt?.(),
        overtake: async () => isOvertaken && running?.overtake?.(),
        resume: async () => running?.resume(),
      }
    },
  }))
}

/** The default timeouts would add failures of their own on a loaded machine. */
export const connectOptions = {
  brokerTimeoutMs: 30_000,
  connectTimeoutMs: 60_000,
  requestTimeoutMs: 300_000,
  deliveryTimeoutMs: 300_000,
  // Otherwise the reconnects of all clients take half a core.
  retryBackoffMs: 500,
  retryBackoffMaxMs: 5000,
} as const

/** Connects an SDK client that is closed after the event. */
export async function connectClient(context: ClientContext): Promise<Client> {
  const requestTimeoutMs = context.event.isLong === true ? 30_000 : connectOptions.requestTimeoutMs
  const client = await context.sdk.connect(context.urls, {
    ...connectOptions,
    requestTimeoutMs,
    clientId: context.name,
  })
  context.defer(() => client.close({ timeoutMs: 1000 }))
  return client
}

/** The context of a new client that bypasses the proxies. */
export function bypassProxies<C extends ClientContext>(context: C): C {
  return { ...context, urls: [context.directUrl()] }
}
