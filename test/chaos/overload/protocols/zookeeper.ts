// ZooKeeper's protocol. The operations are the server's opcodes; one without an entry here gets a path and a flag.

import { opCodes } from '../../../../broker/applications/zookeeper/state/protocol.ts'
import {
  connectFrame,
  requestFrame,
} from '../../../support/broker/applications/zookeeper/client.ts'
import {
  type Acl,
  errorName,
  op,
  openAcl,
  type Request,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { Connection, type Decoder, type Outcome, served } from '../connection.ts'
import { namesFor, payloadBytes, scratch } from '../names.ts'
import type { Fields, Operation, Protocol } from '../protocol.ts'

const eventXid = -1
const data = Buffer.alloc(payloadBytes, 'x')

export const zookeeper: Protocol = {
  name: 'zookeeper',
  elementsMax: 19_000,
  listLengths: [100_000],
  requestBytes: [1_000_000],
  closesSilently: true,

  async open({ zookeeperPort, token }) {
    const connection = new Connection(zookeeperPort, decodeZooKeeper)
    await connection.expect(connectFrame())
    if (token !== undefined) await connection.expect(requestFrame(op.auth('digest', `x:${token}`)))
    return connection
  },

  operations: () =>
    Promise.resolve(Object.entries(opCodes).map(([name, type]) => describe(name, type))),

  upload: bytes => requestFrame(op.setData(scratch.znode, Buffer.alloc(bytes, 'x'))),
}

function* decodeZooKeeper(connection: Connection): Decoder {
  yield (yield 4).readInt32BE()
  connection.settle(served)
  for (;;) {
    const response = yield (yield 4).readInt32BE()
    if (response.readInt32BE() !== eventXid) connection.settle(outcomeOf(response.readInt32BE(12)))
  }
}

function outcomeOf(code: number): Outcome {
  const text = errorName(code)
  if (text === 'Ok') return served
  return { kind: text === 'SystemError' ? 'failed' : 'rejected', text }
}

function describe(name: string, type: number): Operation {
  const { sample, build } = requestOf(name, namesFor(name).znode)
  const encode = (fields: Fields): Buffer => requestFrame({ ...build(fields as never), type })
  return { name, sample, isLogin: name === 'auth' || name === 'sasl', encode }
}

interface Template {
  readonly sample: Fields
  readonly build: (fields: never) => Request
}

const template = <F extends Fields>(sample: F, build: (fields: F) => Request): Template => ({
  sample,
  build,
})

function requestOf(name: string, path: string): Template {
  const acl: readonly Acl[] = openAcl
  const paths = [path]
  if (name.startsWith('create')) {
    const sample = { path: `${path}/${name}`, data, acl }
    return template(sample, fields => op.create(fields.path, fields.data, fields))
  }
  if (name.startsWith('setWatches')) {
    const sample = { data: paths, exists: paths, children: paths, persistent: paths }
    return template(sample, lists => op[name as 'setWatches'](0n, lists))
  }
  switch (name) {
    case 'setData':
      return template({ path, data }, fields => op.setData(fields.path, fields.data))
    case 'setAcl':
      return template({ path, acl }, fields => op.setAcl(fields.path, fields.acl))
    case 'multi':
      return template({ paths }, fields => op.multi(...fields.paths.map(at => op.setData(at, 'x'))))
    case 'multiRead':
      return template({ data: paths, children: paths }, fields =>
        op.multiRead(
          ...fields.data.map(at => op.getData(at)),
          ...fields.children.slice(0, 19_000).map(at => op.getChildren(at)),
        ),
      )
    case 'auth':
      return template({ scheme: 'digest', secret: 'a:b' }, ({ scheme, secret }) =>
        op.auth(scheme, secret),
      )
    case 'ping':
    case 'whoAmI':
    case 'closeSession':
      return template({}, () => op[name]())
    case 'delete':
    case 'check':
      return template({ path }, fields => op.check(fields.path, -1))
    case 'addWatch':
    case 'checkWatches':
    case 'removeWatches':
      return template({ path, mode: 1 }, fields => op.addWatch(fields.path, fields.mode))
    default:
      return template({ path }, fields => op.getData(fields.path, true))
  }
}
