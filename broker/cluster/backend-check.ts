// Before the log moves to a storage backend, every broker checks that it can use it: a broker without a route or
// credentials could neither read nor write afterwards. A broker that is down finds out when it starts, and logs the
// error.

import { LogletSpecError } from '../../loglets/contract.ts'
import { type Message, type Net, type NodeId, RemoteError } from '../../loglets/ports/net.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import { LogloomError } from '../../wire/errors.ts'

const proveVerb = 'engine.prove'
/** Longer than the serial requests of a probe, each of which has its own timeout. */
const proveTimeoutMs = 45_000

/** Serves check requests from other brokers. Returns a function that stops serving them. */
export function serveBackendChecks(net: Net, registry: Pick<LogletRegistry, 'prove'>): () => void {
  return net.handle(proveVerb, async (_, { spec }: Message) => {
    if (typeof spec !== 'string') throw new LogletSpecError('the request has no spec')
    await registry.prove(spec)
    return {}
  })
}

/** @throws LOG_UNAVAILABLE naming the brokers that cannot use the spec's storage backend, and why */
export async function checkBackendOnAllBrokers(
  net: Net,
  brokers: readonly NodeId[],
  spec: string,
): Promise<void> {
  const results = await Promise.allSettled(
    brokers.map(node => net.call(node, proveVerb, { spec }, { timeoutMs: proveTimeoutMs })),
  )
  const failures = results.flatMap((result, i) =>
    result.status === 'fulfilled' ? [] : [`${brokers[i]}: ${reasonOf(result.reason)}`],
  )
  if (failures.length > 0)
    throw new LogloomError(
      'LOG_UNAVAILABLE',
      `nothing was changed: ${failures.length} of ${brokers.length} brokers cannot use ${spec}: ` +
        failures.join('; '),
      { spec },
      {
        hint: 'check the address, and the credentials and logletModules of these brokers; then retry',
      },
    )
}

function reasonOf(error: unknown): string {
  const { message } = error as Error
  return error instanceof RemoteError ? message : `it does not respond (${message})`
}
