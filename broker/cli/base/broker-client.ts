// Opens the broker connection for a command.
//
// Guarantees: if no broker is listening, the command fails immediately instead of retrying until a timeout. The
// connection is always closed. Once it is open, the SDK's own timeouts apply.

import type { Connection } from '../../../client/connection/connection.ts'
import type { Client, ClientStatus } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { activeProfile, identity } from './identity.ts'

/** Many commands report on the broker that they are connected to, so they must stay there. */
const options = { clientId: 'logloom-cli', balance: false, lazy: true } as const

/** Connects, runs `work` and closes the connection. @throws CONNECTION_CLOSED if there is no broker */
export async function withBroker<T>(
  url: string,
  work: (client: Client, connection: Connection) => Promise<T>,
): Promise<T> {
  // Imported lazily: help and `start` do not need the SDK.
  const { Client } = await import('../../../client/client.ts')
  const { deliveryTimeoutOption, openConnection } = await import(
    '../../../client/connection/open-connection.ts'
  )
  const connection = await openConnection(url, { ...options, ...identity() })
  const client = new Client(connection, deliveryTimeoutOption(options))
  try {
    await untilConnected(client.status(), url)
    return await work(client, connection)
  } finally {
    await client.close()
  }
}

/** Like {@link withBroker}, for requests that the SDK has no method for. */
export async function withConnection<T>(
  url: string,
  work: (connection: Connection) => Promise<T>,
  timeouts: { readonly brokerTimeoutMs?: number } = {},
): Promise<T> {
  const { openConnection } = await import('../../../client/connection/open-connection.ts')
  const connection = await openConnection(url, { ...options, ...timeouts, ...identity() })
  try {
    await untilConnected(connection.status.read(), url)
    return await work(connection)
  } finally {
    await connection.close()
  }
}

/**
 * Resolves once the client is connected.
 * @throws CONNECTION_CLOSED if no URL is reachable, otherwise the broker's error
 */
async function untilConnected(statuses: AsyncIterable<ClientStatus>, url: string): Promise<void> {
  // With several brokers, give up only after all have failed.
  let remaining = url.split(',').length
  for await (const status of statuses) {
    if (status.type === 'open') return
    if (status.type === 'closed') throw status.error ?? unreachable(url, undefined)
    if (status.type === 'recovering' && status.error.code === 'AUTHENTICATION_FAILED')
      throw status.error
    if (status.type === 'recovering' && --remaining <= 0)
      throw isRejection(status.error) ? status.error : unreachable(url, status.error)
  }
}

/** True if a broker was reached but rejected the connection; its error carries its own hint. */
function isRejection({ code }: LogloomError): boolean {
  return code !== 'CONNECTION_CLOSED' && code !== 'TIMEOUT'
}

function unreachable(url: string, cause: LogloomError | undefined): LogloomError {
  const reason = cause ? `: ${causeText(cause)}` : ''
  const hint =
    cause?.details['tls'] === true
      ? cause.hint
      : activeProfile() === undefined
        ? 'start a broker with `logloom start`, or pass its address with --url'
        : `this address comes from the profile ${activeProfile()}: see \`logloom profile list\``
  return new LogloomError('CONNECTION_CLOSED', `no broker at ${url}${reason}`, {}, { cause, hint })
}

/** The root cause, such as `connect ECONNREFUSED 127.0.0.1:5640`. */
export function causeText(error: Error): string {
  let inner = error
  while (inner.cause instanceof Error) inner = inner.cause
  return inner.message || error.message
}
