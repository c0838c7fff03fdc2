// The loads over HTTP, for Logloom and for floor.ts: posts, pages and server-sent events.

import { match, strictEqual } from 'node:assert'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { subscribers } from '../rows.ts'
import { type Document, documentOf, keysOf, range, textOf } from './data.ts'
import { HttpConnection } from './http-connection.ts'
import { host, type Loads, type Operation, type Task } from './operation.ts'

interface Page {
  readonly end: number
  readonly records: readonly { readonly value: Document }[]
}

/** A topic, and a connection for each caller. */
interface Topic extends Required<Pick<Operation, 'beforeRound' | 'close'>> {
  readonly path: string
  readonly request: (method: 'GET' | 'POST', query: string, body?: string) => Promise<Page>
}

export function httpLoads(port: number): Loads {
  return {
    post: async task => {
      const { request, beforeRound, close } = await createTopic(port, task, 0)
      const { perCall } = task
      const body = bodyOf(task, 0)
      return {
        perCall,
        beforeRound,
        close,
        call: async () => strictEqual((await request('POST', '', body)).records.length, perCall),
        countStored: async () => {
          await beforeRound()
          return (await request('GET', '?from=0&max=1')).end
        },
      }
    },
    page: async task => {
      const { perCall, stored } = task
      const { request, beforeRound, close } = await createTopic(port, task, stored)
      const pages = Math.ceil(stored / perCall)
      for (let i = 0; i < pages; i++) await request('POST', '', bodyOf(task, i * perCall))
      const call = async (serial: number): Promise<void> => {
        const from = (serial % pages) * perCall
        const { records } = await request('GET', `?from=${from}&max=${perCall}&as=json`)
        strictEqual(records[perCall - 1]?.value.n, from + perCall - 1)
      }
      return { perCall, beforeRound, close, call }
    },
    fanOut: async task => fanOutOperation(port, task, await createTopic(port, task, 0)),
  }
}

function bodyOf({ perCall, valueBytes }: Task, from: number): string {
  const keyOf = keysOf(perCall)
  return JSON.stringify(
    range(perCall, i => ({ key: keyOf(i), value: documentOf(from + i, valueBytes) })),
  )
}

/** @param retained how many records floor.ts keeps in memory */
async function createTopic(port: number, task: Task, retained: number): Promise<Topic> {
  const { name, partitions, callers } = task
  const path = `/topics/${name}/records`
  const first = new HttpConnection(port)
  const header = `x-retained-records: ${retained}\r\n`
  await first.request('PUT', `/topics/${name}`, JSON.stringify({ partitions }), header)
  let idle = [first]
  let usedAt = 0
  const close = (): void => {
    for (const connection of idle) connection.close()
  }
  return {
    path,
    close,
    // A server closes a connection that was idle for some seconds, as it may be while other sides run.
    beforeRound: () => {
      if (idle.length === callers && performance.now() - usedAt < 3000) return
      close()
      idle = range(callers, () => new HttpConnection(port))
      usedAt = performance.now()
    },
    request: async (method, query, body) => {
      const connection = idle.pop() as HttpConnection
      const response = await connection.request<Page>(method, path + query, body)
      idle.push(connection)
      usedAt = performance.now()
      return response
    },
  }
}

/** A call posts a record whose value ends with a mark, and waits until each subscriber has seen that. */
async function fanOutOperation(port: number, task: Task, topic: Topic): Promise<Operation> {
  let [mark, missing, delivered] = ['no record yet', 0, Promise.withResolvers<void>()]
  const subscribe = async (): Promise<Socket> => {
    const socket = connect(port, host).setEncoding('latin1')
    const headers = `host: ${host}:${port}\r\naccept: text/event-stream`
    socket.write(`GET ${topic.path} HTTP/1.1\r\n${headers}\r\n\r\n`)
    match((await once(socket, 'data'))[0], /^HTTP\/1.1 200/)
    let tail = ''
    return socket.on('data', (chunk: string) => {
      const text = tail + chunk
      const isSeen = text.includes(mark)
      tail = isSeen ? '' : text.slice(-mark.length)
      if (isSeen && --missing === 0) delivered.resolve()
    })
  }
  const sockets = await Promise.all(range(subscribers, subscribe))
  return {
    perCall: subscribers,
    beforeRound: topic.beforeRound,
    call: serial => {
      mark = `#${serial}#`
      missing = subscribers
      delivered = Promise.withResolvers()
      const value = textOf(serial, task.valueBytes - mark.length) + mark
      const body = JSON.stringify([{ partition: serial % task.partitions, value }])
      return Promise.all([delivered.promise, topic.request('POST', '', body)])
    },
    close: () => {
      for (const socket of sockets) socket.destroy()
      return topic.close()
    },
  }
}
