// Requests that a Kafka-compatible service may lack. Most leave such an API out of ApiVersions, but some list it and
// then return an error, or close the connection.

import type { KafkaCluster } from '../../../loglets/kafka/cluster.ts'
import { hasErrorName, KafkaError } from '../../../loglets/kafka/errors.ts'

const disconnectsMax = 3

/** Whether the error says that the source does not implement the request. */
export function isUnsupported(error: unknown): boolean {
  return hasErrorName(error, 'UNSUPPORTED_VERSION', 'INVALID_REQUEST', 'POLICY_VIOLATION')
}

/** Undefined if the source does not implement what `send` requests. @throws {KafkaError} for any other failure */
export async function ifSupported<T>(
  cluster: Pick<KafkaCluster, 'metadata'>,
  send: () => Promise<T>,
): Promise<T | undefined> {
  for (let disconnects = 0; disconnects < disconnectsMax; disconnects++) {
    try {
      return await send()
    } catch (error) {
      if (isUnsupported(error)) return undefined
      if (!(error instanceof KafkaError && error.isDisconnect)) throw error
    }
    // In an outage, this fails too.
    await cluster.metadata([])
  }
  return undefined
}
