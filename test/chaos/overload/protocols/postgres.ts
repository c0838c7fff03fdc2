// PostgreSQL's protocol. The server has no table of message types, so each letter is tried as one. Those without an
// entry here get a string as their body.

import {
  int16,
  int32,
  message,
  uint16,
} from '../../../../broker/applications/sql/postgres/messages.ts'
import { Connection, type Decoder, type Outcome, served } from '../connection.ts'
import { large } from '../names.ts'
import type { Fields, Operation, Protocol } from '../protocol.ts'

const version3 = 3 << 16
const letters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'.split('')
const sync = message('S')
const startupSample = { parameters: [{ name: 'user', value: 'x' }] }

export const postgres: Protocol = {
  name: 'postgres',
  elementsMax: 65_000,
  listLengths: [900],
  requestBytes: [2_000_000],
  closesSilently: false,

  async open({ port, token, requiresToken }) {
    const connection = new Connection(port, decodePostgres)
    await connection.expect(startup(startupSample))
    if (token !== undefined && requiresToken) await connection.expect(message('p', [token]))
    return connection
  },

  operations() {
    const others = letters.filter(type => !'QPBDECSX'.includes(type))
    return Promise.resolve([
      ...operations,
      ...others.map(type => ({
        ...describe(`message ${type}`, { body: 'x' }, ({ body }) => [message(type, [body]), sync]),
        isLogin: type === 'p',
      })),
    ])
  },

  upload: bytes => message('Q', [`select 1 -- ${'x'.repeat(bytes)}`]),
}

const text = `select * from ${large.table} limit 50`
const parse = (name: string, sql: string, types: readonly number[] = []): Buffer =>
  message('P', [name, sql, uint16(types.length), Buffer.concat(types.map(int32))])

function bind(portal: string, values: readonly string[] = []): Buffer {
  const encoded = values.flatMap(value => [int32(Buffer.byteLength(value)), Buffer.from(value)])
  return message('B', [
    portal,
    '',
    int16(0),
    uint16(values.length),
    Buffer.concat(encoded),
    int16(0),
  ])
}

const operations: readonly Operation[] = [
  describe('Query', { text }, fields => [message('Q', [fields.text])]),
  describe('Parse', { names: [''], text, types: [25] }, fields => [
    ...fields.names.map(name => parse(name, fields.text, fields.types)),
    sync,
  ]),
  describe('Bind', { portals: [''], values: ['x'] }, ({ portals, values }) => [
    parse('', 'select $1::varchar[]'),
    ...portals.map(portal => bind(portal, values)),
    sync,
  ]),
  describe('Describe', { text }, fields => [parse('', fields.text), message('D', ['S']), sync]),
  describe('Execute', { text, rowsMax: 0 }, fields => [
    parse('', fields.text),
    bind(''),
    message('E', ['', int32(fields.rowsMax)]),
    sync,
  ]),
  describe('Close', { names: ['x'] }, ({ names }) => [
    ...names.map(name => message('C', [`S${name}`])),
    sync,
  ]),
  describe('Sync', {}, () => [sync]),
]

function describe<F extends Fields>(
  name: string,
  sample: F,
  build: (fields: F) => readonly Buffer[],
): Operation {
  return { name, sample, encode: fields => Buffer.concat(build(fields as F)) }
}

function startup({ parameters }: typeof startupSample): Buffer {
  const fields = parameters.flatMap(({ name, value }) => [name, value])
  // The startup message has no type byte.
  return message('S', [int32(version3), ...fields, '']).subarray(1)
}

/** A request ends with ReadyForQuery or a password prompt, and its outcome is its first error. */
function* decodePostgres(connection: Connection): Decoder {
  let outcome = served
  for (;;) {
    const head = yield 5
    const body = yield head.readInt32BE(1) - 4
    const type = head.toString('latin1', 0, 1)
    if (type === 'E' && body.includes('SFATAL\0')) return connection.end(errorOf(body))
    if (type === 'E' && outcome === served) outcome = errorOf(body)
    if (type === 'Z' || (type === 'R' && body.readInt32BE() !== 0)) {
      connection.settle(outcome)
      outcome = served
    }
  }
}

function errorOf(body: Buffer): Outcome {
  const fields = body.toString().split('\0')
  const field = (type: string): string => fields.find(each => each[0] === type)?.slice(1) ?? ''
  const code = field('D').replace('Logloom error ', '') || field('C')
  return { kind: field('C') === 'XX000' ? 'failed' : 'rejected', text: `${code}: ${field('M')}` }
}
