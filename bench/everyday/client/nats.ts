// Appends to a JetStream stream, with as much of the NATS text protocol as its requests need:
//
//   PUB <subject> <reply subject> <bytes>\r\n<payload>\r\n   is answered by   MSG <reply subject> …\r\n<JSON>\r\n

import { once } from 'node:events'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { host, type Loads } from './operation.ts'
import { reconnectOperation, type TopicConnection } from './reconnect.ts'

interface Response {
  readonly seq: number
  readonly error?: { readonly description: string }
}

export function natsLoads(port: number): Loads {
  return { reconnect: task => reconnectOperation(task, () => connectStream(port, task.name)) }
}

async function connectStream(port: number, name: string): Promise<TopicConnection> {
  const socket = connect({ host, port, noDelay: true })
  const lines = createInterface({ input: socket, crlfDelay: Infinity })
  await once(lines, 'line')
  socket.write('CONNECT {"verbose":false}\r\nSUB inbox.* 1\r\n')
  const pending = new Map<string, (response: Response) => void>()
  let [subject, requests] = ['', 0]
  lines.on('line', line => {
    if (line === 'PING') socket.write('PONG\r\n')
    else if (line.startsWith('-ERR')) throw new Error(`NATS has sent ${line}`)
    else if (line.startsWith('MSG ')) subject = line.split(' ')[1] ?? ''
    else if (line.startsWith('{')) pending.get(subject)?.(JSON.parse(line) as Response)
  })
  const request = async (to: string, payload: string): Promise<Response> => {
    const inbox = `inbox.${requests++}`
    socket.write(`PUB ${to} ${inbox} ${payload.length}\r\n${payload}\r\n`)
    const response = await new Promise<Response>(resolve => pending.set(inbox, resolve))
    pending.delete(inbox)
    if (response.error !== undefined) throw new Error(response.error.description)
    return response
  }
  return {
    create: () => request(`$JS.API.STREAM.CREATE.${name}`, JSON.stringify({ name })),
    send: async value => (await request(name, value)).seq - 1,
    close: async () => {
      await once(socket.end(), 'close')
    },
  }
}
