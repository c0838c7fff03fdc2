// A standalone broker in this process with a mirror on an S3 mock. Everything is removed when the test ends.

import type { RunningBroker, StartBrokerOptions } from '../../../../broker/index.ts'
import type { MirrorStatus } from '../../../../wire/responses/log.ts'
import { errorResponse } from '../../loglets/s3/fake-s3.ts'
import { lowerKnobs } from '../../lower-knobs.ts'
import { until } from '../../until.ts'
import {
  type StorageBroker,
  type StorageBrokers,
  storageBrokers,
  withClient,
} from '../cluster/storage-brokers.ts'

export interface Mirrored extends StorageBrokers {
  readonly primary: StorageBroker
  /** The warnings of all brokers, each with its fields. */
  readonly warnings: readonly string[]
  /** Starts a broker without `storage`. */
  readonly startLocal: (options?: StartBrokerOptions) => Promise<StorageBroker>
  /** While it is down, the bucket rejects all requests, and the brokers do not retry them for long. */
  readonly setDown: (isDown: boolean) => void
}

/** The mirror has the default prefix, and is complete. */
export async function mirrored(
  acks: MirrorStatus['acks'],
  options: StartBrokerOptions = {},
  before?: (primary: StorageBroker) => Promise<unknown>,
): Promise<Mirrored> {
  const brokers = await storageBrokers()
  const warnings: string[] = []
  const warn = (fields: object, message: string): void =>
    void warnings.push(`${message} ${JSON.stringify(fields)}`)
  const logger = { info: () => {}, warn, error: warn }
  const start: Mirrored['start'] = more => brokers.start({ logger, ...more })
  const startLocal: Mirrored['startLocal'] = more => start({ storage: '', ...more })
  const primary = await startLocal(options)
  await before?.(primary)
  await primary.broker.changeMirror({ action: 'start', spec: brokers.spec(), acks })
  await untilMirrored(primary)
  const setDown = (isDown: boolean): void => {
    brokers.s3.before = () => (isDown ? errorResponse(403, 'AccessDenied') : undefined)
  }
  return { ...brokers, start, startLocal, primary, warnings, setDown }
}

/**
 * Shortens the waits that can only expire while the mirror fails, and the delays before its failure is reported. Call
 * the result before the mirror recovers: they are too short for a working one.
 */
export function shortenOutageWaits(): () => void {
  return lowerKnobs({
    'mirror.blockedMs': 300,
    'mirror.notifyTimeoutMs': 200,
    'mirror.reportAfterMs': 200,
    'mirror.waitMs': 200,
  })
}

/** Resolves once the mirror has caught up, in the mode that was requested. */
export async function untilMirrored({ broker }: Pick<RunningBroker, 'broker'>): Promise<void> {
  await until(() => {
    const { acks, state, lagBytes, lagMs, problem } = broker.describeMirror() ?? {}
    const isInMode = state === (acks === 'both' ? 'synchronous' : 'asynchronous')
    return isInMode && lagBytes === 0 && lagMs === 0 && problem === undefined
  })
}

/** Writes a topic, and deletes it. */
export function writeGarbage(broker: RunningBroker, bytes = 1000): Promise<void> {
  return withClient(broker, async client => {
    const producer = client.producer({ compressionType: 'none' })
    for (let left = bytes; left > 0; left -= 500_000)
      await producer.send('garbage', { value: new Uint8Array(Math.min(left, 500_000)) })
    await client.admin().deleteTopic('garbage')
  })
}

export async function trimAll(broker: RunningBroker): Promise<void> {
  await writeGarbage(broker)
  await broker.broker.trimLog(broker.broker.applied, true)
}
