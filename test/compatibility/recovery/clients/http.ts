// HTTP clients that behave as docs/develop/http.md says: they retry on another node, and resume from their last id.

import { readTable, settle } from '../oracle/checks.ts'
import { type Reader, readerClients } from '../oracle/reader.ts'
import { allScenarios } from '../oracle/scenarios.ts'
import { type Step, sequenceClient } from '../oracle/sequence.ts'
import { type Writer, writerClients } from '../oracle/writer.ts'
import type { RecoveryClient } from '../types.ts'
import { HttpClient } from './http-client.ts'
import { streamSource } from './readers.ts'
import { type Update, updateClients, type Watch, watchClients } from './tables.ts'

interface Page {
  readonly next: number
  readonly records: readonly { readonly value: string }[]
  readonly gaps?: readonly unknown[]
}

interface RowEvent {
  readonly reset?: boolean
  readonly more?: boolean
  readonly changes: readonly { readonly key: string; readonly deleted?: boolean }[]
}

const json = { 'content-type': 'application/json' }

const writers: readonly Writer[] = [
  {
    name: 'http-produce',
    kind: 'HTTP',
    covers: ['POST /topics/{topic}/records', 'PUT /topics/{topic}'],
    open: async context => {
      const [http, { name }] = [new HttpClient(context), context]
      return {
        create: () => http.request('PUT', `/topics/${name}`),
        write: value =>
          http.request(
            'POST',
            `/topics/${name}/records`,
            { 'idempotency-key': `${name}.${value}` },
            JSON.stringify({ value }),
          ),
      }
    },
  },
  {
    name: 'http-table',
    kind: 'HTTP',
    covers: ['PUT /tables/{table}', 'PUT /tables/{table}/rows/{key}'],
    parts: [readTable],
    open: async context => {
      const [http, path] = [new HttpClient(context), `/tables/${context.name}`]
      return {
        create: () => http.request('PUT', path),
        write: value => http.request('PUT', `${path}/rows/${value}`, {}, value),
      }
    },
  },
  {
    name: 'http-stream-append',
    kind: 'HTTP',
    covers: ['PUT /v1/stream/{name}', 'POST /v1/stream/{name}'],
    parts: [streamSource.read],
    open: async context => {
      const [http, path] = [new HttpClient(context), `/v1/stream/${context.name}`]
      let [epoch, sequence] = [0, 0]
      let previous: Promise<unknown> = Promise.resolve()
      return {
        create: () => {
          epoch++
          sequence = 0
          return http.request('PUT', path, json)
        },
        write: value => {
          const producer = {
            'producer-id': context.instance,
            'producer-epoch': `${epoch}`,
            'producer-seq': `${sequence++}`,
          }
          // A retry must not overtake the previous request.
          const sent = previous.then(() =>
            http.request('POST', path, { ...json, ...producer }, JSON.stringify(value)),
          )
          previous = settle(sent)
          return sent
        },
      }
    },
  },
]

const readers: readonly Reader[] = [
  {
    name: 'http-poll',
    kind: 'HTTP',
    covers: ['GET /topics/{topic}/records'],
    hasPlainOffset: true,
    run: async (context, { handle, onGap }) => {
      const http = new HttpClient(context)
      for (let from = 'beginning'; ; ) {
        const { body } = await http.request(
          'GET',
          `/topics/${context.name}/records?from=${from}&wait=10000`,
        )
        const { next, records, gaps = [] } = JSON.parse(body) as Page
        if (gaps.length > 0) onGap()
        for (const { value } of records) await handle(value)
        from = String(next)
      }
    },
  },
  {
    name: 'http-events',
    scenarios: allScenarios,
    kind: 'HTTP',
    run: async (context, { handle, onGap }) => {
      for await (const { type, data } of new HttpClient(context).events(
        `/topics/${context.name}/records?from=beginning`,
      )) {
        if (type === 'gap') onGap()
        else if (type === 'message') await handle((data as Page['records'][number]).value)
      }
    },
  },
  {
    name: 'http-stream-read',
    kind: 'HTTP',
    covers: ['GET /v1/stream/{name}'],
    source: streamSource,
    run: async (context, { handle }) => {
      const http = new HttpClient(context)
      for (let offset = '-1'; ; ) {
        const { body, headers } = await http.request(
          'GET',
          `/v1/stream/${context.name}?offset=${offset}&live=long-poll`,
        )
        for (const value of JSON.parse(body || '[]') as string[]) await handle(value)
        offset = String(headers['stream-next-offset'])
      }
    },
  },
]

const watch: Watch = async (context, onRows) => {
  const keys = new Set<string>()
  for await (const { type, data } of new HttpClient(context).events(
    `/tables/${context.name}/rows`,
  )) {
    if (type !== 'message') continue
    const { reset, changes, more } = data as RowEvent
    if (reset === true) keys.clear()
    for (const { key, deleted } of changes) keys[deleted === true ? 'delete' : 'add'](key)
    if (more !== true) onRows([...keys])
  }
}

const ifMatch: Update = async (context, pause) => {
  const [http, path] = [new HttpClient(context), `/tables/${context.name}/rows/key`]
  const { body, headers } = await http.request('GET', path)
  await pause()
  await http.request('PUT', path, { 'if-match': String(headers.etag) }, `${body}+`)
}

/** A step for a request without a body, whose path has the run's name for each parameter. */
function route(operation: string): Record<string, Step<HttpClient>> {
  const [method = '', path = ''] = operation.split(' ')
  const step: Step<HttpClient> = async (http, name) => {
    const error = await settle(http.request(method, path.replace(/\{\w+\}/g, name)))
    // The retry of a deletion finds nothing.
    if (error !== undefined && !(method === 'DELETE' && error.code.startsWith('UNKNOWN_')))
      throw error
  }
  return { [operation]: step }
}

const sequences: Readonly<Record<string, Record<string, Step<HttpClient>>>> = {
  'http-groups': {
    ...route('PUT /topics/{topic}'),
    'POST /groups/{group}/offsets': (http, topic) =>
      http.request(
        'POST',
        `/groups/${topic}/offsets`,
        {},
        JSON.stringify({ offsets: [{ topic, partition: 0, offset: 0 }] }),
      ),
    'GET /groups/{group}/offsets': async (http, name) =>
      (await http.request('GET', `/groups/${name}/offsets`)).body.includes(name),
    'DELETE /groups/{group}/offsets': (http, name) =>
      http.request('DELETE', `/groups/${name}/offsets?topic=${name}`),
    ...route('GET /groups'),
    ...route('GET /groups/{group}'),
    ...route('DELETE /groups/{group}'),
  },
  'http-topics': {
    ...route('PUT /tables/{table}'),
    ...route('GET /tables'),
    ...route('DELETE /tables/{table}/rows/{key}'),
    ...route('GET /topics'),
    ...route('GET /topics/{topic}'),
    ...route('DELETE /topics/{topic}'),
  },
  'http-streams': { ...route('PUT /v1/stream/{name}'), ...route('DELETE /v1/stream/{name}') },
}

export const httpClients: readonly RecoveryClient[] = [
  ...Object.entries(sequences).map(([name, steps]) =>
    sequenceClient({ name, kind: 'HTTP', steps, connect: context => new HttpClient(context) }),
  ),
  ...writers.flatMap(writerClients),
  ...readers.flatMap(readerClients),
  ...watchClients(
    { name: 'http-watch', kind: 'HTTP', covers: ['GET /tables/{table}/rows'] },
    watch,
  ),
  ...updateClients(
    { name: 'http-if-match', kind: 'HTTP', covers: ['GET /tables/{table}/rows/{key}'] },
    ifMatch,
  ),
]
