// Logloom's own protocol. The operations are those of the gateway and the applications, and their parsers reveal which
// fields they have.

import { applications } from '../../../../broker/applications/index.ts'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { GatewayStats } from '../../../../broker/core/stats/stats.ts'
import { startApplications } from '../../../../broker/gateway/application.ts'
import type { SessionOperation } from '../../../../broker/gateway/operations.ts'
import { startBroker } from '../../../../broker/index.ts'
import type { ServiceContext } from '../../../../broker/service/context.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { Connection } from '../connection.ts'
import { scratch } from '../names.ts'
import type { Fields, Operation, Protocol } from '../protocol.ts'
import { decodeWebSocket, encodeMessage, upgradeRequest } from './websocket-frames.ts'
import { batchOfSize, sampleValues, valuesByType } from './websocket-samples.ts'

const hello = { protocol: 1, client: 'overload' }

export const websocket: Protocol = {
  name: 'websocket',
  elementsMax: 9900,
  countsFields: true,
  listLengths: [100, 500, 100_000],
  requestBytes: [2_000_000, 15_000_000],
  closesSilently: false,

  async open({ port, token }) {
    const connection = new Connection(port, decodeWebSocket)
    await connection.expect(upgradeRequest('/'))
    if (token !== undefined)
      await connection.expect(encodeMessage({ op: 'hello', id: 0, ...hello, auth: { token } }))
    return connection
  },

  async operations({ ids }) {
    const table = Object.entries(await operationTable())
    const login = { ...hello, auth: { token: 'x' }, kafkaCodecs: ['gzip'] }
    return [
      { name: 'hello', sample: login, isLogin: true, encode: encoder('hello') },
      ...table.map(([name, { parse }]) => describe(name, parse, ids?.lsn ?? 0)),
    ]
  },

  upload(bytes) {
    const batch = batchOfSize(bytes)
    return encodeMessage({ op: 'produce', id: 1, topic: scratch.topic, partition: 0, batch })
  },
}

const encoder =
  (op: string) =>
  (fields: Fields): Buffer =>
    encodeMessage({ op, ...fields, id: 1 })

/** The applications list their operations when they start, which takes a broker. */
async function operationTable(): Promise<Readonly<Record<string, SessionOperation>>> {
  const running = await startBroker({ loglet: 'memory', port: 0, logLevel: 'silent' })
  await running.close()
  const { broker } = running
  const context = { broker, stats: new GatewayStats(1), settings: resolveSettings({}) }
  return startApplications(applications, context as unknown as ServiceContext).operations
}

/** @throws if the parser rejects the sample for another reason than a missing field */
function describe(name: string, parse: SessionOperation['parse'], lsn: number): Operation {
  const values: Record<string, unknown> = { ...sampleValues(name, lsn), op: name }
  const read = new Set<string>()
  const spy = new Proxy(values, {
    get: (_, field: string) => {
      read.add(field)
      return values[field]
    },
    has: (_, field: string) => {
      read.add(field)
      return values[field] !== undefined
    },
  })
  for (let missing = findMistyped(parse, spy); missing; missing = findMistyped(parse, spy)) {
    if (values[missing.field] !== undefined || missing.value === undefined)
      throw new Error(`${missing.message}: add a value to websocket-samples.ts`)
    values[missing.field] = missing.value
  }
  read.delete('op')
  const sample: Record<string, unknown> = {}
  const optional: Record<string, unknown> = {}
  for (const field of read) {
    if (values[field] !== undefined) sample[field] = values[field]
    // No field accepts a fraction, so the error names the expected type.
    else optional[field] = findMistyped(parse, { ...values, [field]: 0.5 })?.value ?? 'x'
  }
  return { name, sample, optional, encode: encoder(name) }
}

interface Mistyped {
  readonly field: string
  /** A value of the expected type, if the error names it. */
  readonly value: unknown
  readonly message: string
}

function findMistyped(parse: SessionOperation['parse'], frame: Fields): Mistyped | undefined {
  try {
    parse(frame)
    return undefined
  } catch (error) {
    if (!(error instanceof LogloomError)) throw error
    const { field, expected } = error.details
    const value = Object.entries(valuesByType).find(([type]) => String(expected).startsWith(type))
    return {
      field: String(field),
      value: value?.[1],
      message: `${String(frame['op'])}: ${error.message}`,
    }
  }
}
