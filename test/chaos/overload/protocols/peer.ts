// The protocol between nodes. The test authenticates as a member that is down. Each verb is registered by the module
// that serves it, so the list comes from the tables of docs/internals/protocol.md.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  helloFrame,
  type Identity,
  newNonce,
  protocolRange,
  readChallenge,
} from '../../../../broker/cluster/rpc/handshake.ts'
import { unpackFrame } from '../../../../wire/frames/frame.ts'
import { peerSubprotocol } from '../../../../wire/transport/peer-socket.ts'
import { rootDirectory } from '../../../repo/sources.ts'
import { Connection } from '../connection.ts'
import type { Fields, Operation, Protocol, Target } from '../protocol.ts'
import { websocket } from './websocket.ts'
import { decodeWebSocket, encodeMessage, upgradeRequest } from './websocket-frames.ts'

export const cluster = { nodes: ['n1', 'n2', 'n3'], secret: 'the secret of the overload test' }

const identity: Identity = {
  clusterId: 'logloom',
  secret: cluster.secret,
  node: 'n3',
  incarnation: 'overload',
  protocols: protocolRange,
  version: 'overload',
  birth: () => undefined,
}
/** These change nothing, so they can name a segment of the broker's log. */
const readVerbs = /^log\.(read|slices|runs|tail|wait|verify)$/

export const peer: Protocol = {
  name: 'peer',
  elementsMax: 199_000,
  countsFields: true,
  listLengths: [250_000],
  requestBytes: [2_000_000, 25_000_000],
  closesSilently: true,
  // A node's new connection replaces its old one.
  authenticatedConnectionsMax: 1,

  async open({ peerPort, token }) {
    const connection = new Connection(peerPort, decodeWebSocket)
    const upgrade = upgradeRequest('/', [`sec-websocket-protocol: ${peerSubprotocol}`])
    const [, { body }] = await Promise.all([connection.expect(upgrade), connection.expect('')])
    if (token === undefined) return connection
    const challenge = readChallenge(unpackFrame(body as Buffer))
    await connection.expect(encodeMessage(helloFrame(identity, 'n1', newNonce(), challenge)))
    return connection
  },

  async operations(target) {
    if (target.token === undefined) {
      const sample = helloFrame(identity, 'n1', newNonce(), newNonce())
      return [{ name: 'peer-hello', sample, isLogin: true, encode: encodeMessage }]
    }
    const replica = await findReplica(target)
    return documentedVerbs().map(
      (verb): Operation => ({
        name: verb,
        sample: sampleOf(verb, replica),
        encode: body => encodeMessage({ id: 1, verb, body }),
      }),
    )
  },

  upload: bytes =>
    encodeMessage({ id: 1, verb: 'cluster.ping', body: { padding: Buffer.alloc(bytes) } }),
}

function documentedVerbs(): readonly string[] {
  const page = readFileSync(join(rootDirectory, 'docs/internals/protocol.md'), 'utf8')
  const rows = page.split('\n').filter(line => /^\| `.* \| (data|control) \|$/.test(line))
  const verbs = rows.flatMap(row => row.split('|')[1]?.match(/\b[a-z]+\.\w+/g) ?? [])
  if (!verbs.includes('log.read')) throw new Error('protocol.md has no table of peer verbs')
  return verbs
}

/** The ids of the log's first segment and of the broker's data directory. */
async function findReplica(target: Target): Promise<Fields> {
  const request = async (protocol: Protocol, frame: Fields): Promise<Fields> => {
    const connection = await protocol.open(target)
    const { body } = await connection.expect(encodeMessage({ id: 1, ...frame }))
    connection.close()
    return unpackFrame(body as Buffer)
  }
  const { segments } = await request(websocket, { op: 'describeLog' })
  const { body } = await request(peer, { verb: 'cluster.describe', body: {} })
  return { id: (segments as readonly Fields[])[0]?.['id'], store: (body as Fields)['store'] }
}

function sampleOf(verb: string, replica: Fields): Fields {
  const common = { ...replica, ...(readVerbs.test(verb) ? {} : { id: 'overload' }) }
  const own: Readonly<Record<string, Fields>> = {
    'log.read': { from: 0, to: 1000, maxBytes: 4 << 20 },
    'log.slices': { slices: [[0, 0, 1]] },
    'log.runs': { slices: Buffer.alloc(20) },
    'log.wait': { local: 0, timeoutMs: 0 },
    'log.verify': { from: 0 },
    'log.store': { incarnation: 'x', at: 0, entries: [[Buffer.from('x')]] },
    'log.inventory': { version: 0 },
    'cluster.probeDisk': { bytes: 4096 },
    'state.make': { past: 0, wait: false },
    'state.read': { applied: 0, at: 0 },
    'state.data': { name: 'x', at: 0 },
    'share.consumers': { groups: ['x'] },
    'share.workers': { groups: ['x'] },
    // Not a valid spec, so the broker connects to no backend.
    'engine.prove': { spec: 'none' },
  }
  return verb.startsWith('log.') ? { ...common, ...own[verb] } : (own[verb] ?? { padding: ['x'] })
}
