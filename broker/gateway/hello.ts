// The `hello` frame, the first frame on every connection (protocol.md 1.2).

import type { Clock } from '../../loglets/ports/ports.ts'
import { supportedCodecs } from '../../wire/batches/batch.ts'
import { LogloomError } from '../../wire/errors.ts'
import { optArray, optMap, optStr, str, uint } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { type KafkaCodec, kafkaCodecs } from '../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../wire/limits.ts'
import { writeFrameBytesMax } from '../core/config/settings.ts'
import type { Principal } from '../core/security/principal.ts'
import type { BalanceRequest } from '../service/balance/balanced-client.ts'
import type { BrokerAddress, ClusterContext } from '../service/context.ts'

const protocolVersions = [1]
/** Clients of 0.24.0 use these operations and fields only if they are announced. */
const features = ['produceMany', 'subscribeMany', 'heartbeats', 'filter', 'control', 'extend']
const clientNameLengthMax = 100

/** What a client says about itself. */
export interface ClientInfo {
  readonly name: string
  /** The codecs of the stored Kafka batches that it reads. */
  readonly kafkaCodecs: readonly KafkaCodec[]
  /** It reads native batches with times before 1970. */
  readonly readsSignedTimes?: boolean
  /** It handles the `unavailable` push. */
  readonly failsOver?: boolean
  /** It sends heartbeats while it receives, and expects them while it sends. */
  readonly hasHeartbeats?: boolean
  /** It reassembles `fragment` pushes. */
  readonly wantsFragments?: boolean
  /** It sends only renewals and acks on this connection. */
  readonly isControl?: boolean
  /** Set if it handles the `move` push. */
  readonly balance?: BalanceRequest | undefined
}

/** @throws HELLO_REQUIRED, UNSUPPORTED_PROTOCOL, INVALID_REQUEST; all are fatal for the connection */
export function parseHello(frame: Frame): ClientInfo {
  if (frame.op !== 'hello') {
    const first = typeof frame.op === 'string' ? JSON.stringify(frame.op.slice(0, 60)) : 'nothing'
    throw new LogloomError('HELLO_REQUIRED', `the first frame was ${first}, not hello`)
  }
  const protocol = uint(frame, 'protocol')
  const name = str(frame, 'client').slice(0, clientNameLengthMax)
  if (!protocolVersions.includes(protocol))
    throw new LogloomError('UNSUPPORTED_PROTOCOL', `protocol ${protocol} is not supported`, {
      supported: protocolVersions,
    })
  const announced = optArray(frame, 'kafkaCodecs') ?? []
  return {
    name,
    kafkaCodecs: kafkaCodecs.filter(codec => announced.includes(codec)),
    readsSignedTimes: frame.signedTimes === true,
    failsOver: frame.failover === true,
    hasHeartbeats: frame.heartbeats === true,
    wantsFragments: frame.fragments === true,
    isControl: frame.control === true,
    balance: parseBalance(frame),
  }
}

function parseBalance(hello: Frame): BalanceRequest | undefined {
  const balance = optMap(hello, 'balance')
  if (balance === undefined) return undefined
  const move = optMap(balance, 'move')
  return {
    rack: optStr(balance, 'rack')?.slice(0, clientNameLengthMax) || undefined,
    isDiscovered: balance.discovered === true,
    move: move && { incarnation: str(move, 'incarnation'), clientsMax: uint(move, 'clientsMax') },
  }
}

/** The token in a `hello` or `authenticate` frame. @throws INVALID_REQUEST */
export function credentialOf(frame: Frame): string | undefined {
  const auth = optMap(frame, 'auth')
  return auth === undefined ? undefined : optStr({ ...auth, op: 'auth' }, 'token')
}

/** The authenticated principal and its expiry, also as a duration to tolerate clock skew. */
export function principalReply({ name, expiresAt }: Principal, clock: Clock): Frame {
  return {
    principal: name,
    ...(expiresAt === undefined
      ? {}
      : { expiresAt, expiresInMs: Math.max(0, expiresAt - clock.wall()) }),
  }
}

/** The `brokers` of the hello response and of the push. */
export function failoverBrokers({ brokers, cluster }: ClusterContext): readonly BrokerAddress[] {
  const live = brokers()
  return live.length === 0 ? live : (cluster?.brokers.forFailover() ?? live)
}

export function helloReply(context: ClusterContext, principal: Principal): Frame {
  const { settings, serverId, version } = context
  const brokers = failoverBrokers(context)
  const { frameBytesMax, batchBytesMax, recordsPerPublishMax, requestsInFlightMax } = settings
  const { bytesInFlightMax, subscriptionsMax, creditBytesMax } = settings
  return {
    protocol: protocolVersions[0],
    ...(context.authenticator.required
      ? { auth: principalReply(principal, context.broker.clock) }
      : {}),
    serverId,
    version,
    codecs: [...supportedCodecs],
    features,
    ...(brokers.length > 0 ? { brokers } : {}),
    limits: {
      frameBytesMax,
      writeFrameBytesMax: writeFrameBytesMax(settings),
      batchBytesMax,
      topicBatchBytesMax: settings.topicBatchBytesMax,
      recordsPerPublishMax,
      requestsInFlightMax,
      bytesInFlightMax,
      subscriptionsMax,
      creditBytesMax,
      producerInFlightMax: wireLimits.producerInFlightMax,
    },
  }
}
