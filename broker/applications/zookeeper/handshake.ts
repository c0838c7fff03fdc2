// Opens or resumes a session.
//
//   request:  protocol version · last zxid seen · timeout · session id, 0 for a new one · password · [read-only]
//
// Attaching goes through the log. It brings this broker up to everything that the client has seen, and fences the
// session's previous connection. Clients authenticate after the handshake, so if that is required, attaching waits for
// it: an unauthenticated client writes nothing.

import { JuteReader } from '../../../wire/zookeeper/jute.ts'
import type { BrokerCore } from '../../core/api.ts'
import { hashOf } from '../../core/security/secrets.ts'
import { propose } from './propose.ts'
import { limits } from './state/limits.ts'
import { zookeeperState } from './state/machine.ts'

export interface SessionRequest {
  readonly session: number
  readonly isNew: boolean
  readonly password: Uint8Array
  readonly passwordHash: string
  readonly timeoutMs: number
}

export const passwordBytes = 16

/** @returns undefined if the session has expired or the password is wrong @throws {JuteError} */
export async function negotiate(
  broker: BrokerCore,
  bytes: Uint8Array,
): Promise<SessionRequest | undefined> {
  const reader = new JuteReader(bytes)
  reader.int()
  const lastZxid = reader.safeLong()
  const [requestedMs, session, given] = [reader.int(), reader.safeLong(), reader.buffer()]
  const isNew = session === 0
  const password = isNew ? Buffer.from(broker.random.hex(passwordBytes), 'hex') : Buffer.from(given)
  const passwordHash = hashOf(password.toString('hex')).toString('hex')
  if (isNew) {
    const { sessionTimeoutMsMin: min, sessionTimeoutMsMax: max } = limits
    const timeoutMs = Math.min(Math.max(requestedMs, min), max)
    return { session: newSessionId(broker), isNew, password, passwordHash, timeoutMs }
  }
  if (!Number.isSafeInteger(session) || session < 0) return undefined
  const { sessions } = broker.machineOf(zookeeperState)
  const cached = sessions.get(session)
  if (cached === undefined || cached.copiedZxid !== undefined) await broker.fresh()
  const known = sessions.get(session)
  if (known?.passwordHash !== passwordHash) return undefined
  // Only a copy needs this check: attaching catches up with the log, and a known loss ends all sessions.
  if (lastZxid > (known.copiedZxid ?? lastZxid)) return undefined
  return { session, isNew, password, passwordHash, timeoutMs: known.timeoutMs }
}

/** @returns the epoch of this connection, or undefined if the session has expired @throws like {@link propose} */
export async function attach(
  broker: BrokerCore,
  request: SessionRequest,
): Promise<number | undefined> {
  const { session, isNew, passwordHash, timeoutMs } = request
  const command = { type: 'zkAttach', session, isNew, passwordHash, timeoutMs } as const
  const { epoch } = await propose(broker, command, { isUrgent: true })
  return epoch as number | undefined
}

/** A safe integer with 52 random bits. */
function newSessionId({ random }: BrokerCore): number {
  return 2 ** 52 + Number.parseInt(random.hex(7).slice(1), 16)
}
