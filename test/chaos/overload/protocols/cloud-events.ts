// The read-only CloudEvents socket. Its only request is the WebSocket upgrade.

import { eventSubprotocol } from '../../../../broker/gateway/cloud-events/event-request.ts'
import { webSocketFrame } from '../../../support/raw-socket.ts'
import { Connection } from '../connection.ts'
import { large } from '../names.ts'
import type { Fields, Protocol } from '../protocol.ts'
import { decodeWebSocket, upgradeRequest } from './websocket-frames.ts'

const sample = { topic: large.topic, from: 'beginning', partition: 0 }

export const cloudEvents: Protocol = {
  name: 'cloudevents',
  elementsMax: 0,
  listLengths: [],
  requestBytes: [2_000_000],
  closesSilently: false,

  open: ({ port }) => Promise.resolve(new Connection(port, decodeWebSocket)),

  operations: ({ token }) =>
    Promise.resolve([
      { name: 'upgrade', sample, isLogin: true, encode: fields => upgrade(fields, token) },
    ]),

  // The client is not meant to send messages, so the broker should not buffer one.
  upload: (bytes, { token }) =>
    Buffer.concat([
      upgrade({ ...sample, from: 'end' }, token),
      webSocketFrame(Buffer.alloc(bytes)),
    ]),
}

function upgrade({ topic, from, partition }: Fields, token: string | undefined): Buffer {
  const query = `from=${String(from)}&partition=${String(partition)}`
  const path = encodeURI(`/topics/${String(topic)}/events?${query}`)
  const authorization = token === undefined ? [] : [`authorization: Bearer ${token}`]
  const headers = [`sec-websocket-protocol: ${eventSubprotocol}`, ...authorization]
  return Buffer.from(upgradeRequest(path, headers))
}
