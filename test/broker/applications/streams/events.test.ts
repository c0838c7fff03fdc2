// A client that follows the rules of EventSource gets each value once, wherever its connection breaks.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

let broker: RunningBroker

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
})

afterAll(() => broker.close())

const urlOf = (path: string): string => httpUrl(broker, `/v1/stream/${path}`)

async function send(
  method: string,
  name: string,
  type: string,
  body: Uint8Array | string,
  more = {},
) {
  const response = await fetch(urlOf(name), {
    method,
    headers: { 'content-type': type, ...more },
    body,
  })
  expect(response.ok).toBe(true)
}

/** The data and the last id of the complete events. */
function parseEvents(text: string): { readonly data: string[]; readonly id: string } {
  const data: string[] = []
  let id = ''
  for (const event of text.split('\n\n').slice(0, -1)) {
    const valuesOf = (field: string): string[] =>
      event
        .split('\n')
        .flatMap(line => (line.startsWith(`${field}:`) ? line.replace(/^\w+: ?/, '') : []))
    id = valuesOf('id').at(-1) ?? id
    if (valuesOf('event')[0] === 'data') data.push(valuesOf('data').join('\n'))
  }
  return { data, id }
}

const subscribe = (name: string, id = '', offset = '-1'): Promise<Response> =>
  fetch(urlOf(`${name}?offset=${offset}&live=sse`), { headers: id ? { 'last-event-id': id } : {} })

/** Appends each part once the reader has got the one before. @returns all bytes of the response */
async function follow(name: string, type: string, parts: readonly Uint8Array[]): Promise<Buffer> {
  await send('PUT', name, type, '')
  const { body } = await subscribe(name)
  let received = Buffer.alloc(0)
  const write = (chunk: Uint8Array): void => void (received = Buffer.concat([received, chunk]))
  const piping = body?.pipeTo(new WritableStream({ write }))
  for (const [i, part] of parts.entries()) {
    await until(() => received.toString().split('event: control').length > i + 1)
    await send('POST', name, type, part, { 'stream-closed': `${i === parts.length - 1}` })
  }
  await piping
  return received
}

const text = Buffer.from('a€😀\r\n b\n\nid:x')
const textParts = [[0, 1], [1, 2], [2, 6], [6, 9], [9, 12], [12]].map(part =>
  text.subarray(...part),
)
const binary = Buffer.from([0, 10, 13, 255, 128])

it.each([
  ['text/plain', textParts, (data: string[]) => data.join(''), 'a€😀\n b\n\nid:x'],
  [
    'application/json',
    ['[1,"€"]', '{\n"a":[]}'].map(part => Buffer.from(part)),
    (data: string[]) => data.flatMap(each => JSON.parse(each) as unknown[]),
    [1, '€', { a: [] }],
  ],
  [
    'application/octet-stream',
    [binary.subarray(0, 1), binary.subarray(1)],
    (data: string[]) => Buffer.concat(data.map(each => Buffer.from(each, 'base64'))),
    binary,
  ],
])(
  'resumes %s after a cut at any byte, and stops at the end',
  async (type, parts, join, expected) => {
    const response = await follow(type, type, parts)
    const rests = new Map<string, { readonly status: number; readonly data: string[] }>()
    for (let cut = 0; cut <= response.length; cut++) {
      const { data, id } = parseEvents(response.subarray(0, cut).toString())
      if (!rests.has(id)) {
        const rest = await subscribe(type, id)
        rests.set(id, { status: rest.status, data: parseEvents(await rest.text()).data })
      }
      expect(join([...data, ...(rests.get(id)?.data ?? [])])).toEqual(expected)
      expect(rests.get(id)?.status).toBe(cut === response.length ? 204 : 200)
    }
  },
)

it('keeps the characters of pages in which each value ends inside one', async () => {
  const content = `a${'€'.repeat(1_000_000)}`
  const bytes = Buffer.from(content)
  await send('PUT', 'large', 'text/plain', '')
  for (let at = 0; at < bytes.length; at += 150_000)
    await send('POST', 'large', 'text/plain', bytes.subarray(at, at + 150_000))
  await send('POST', 'large', 'text/plain', '', { 'stream-closed': 'true' })
  const response = await (await subscribe('large')).text()
  expect(parseEvents(response).data.join('') === content).toBe(true)
  const { data, id } = parseEvents(response.slice(0, response.indexOf('event: control')))
  const rest = parseEvents(await (await subscribe('large', id)).text()).data
  expect([data.length, [...data, ...rest].join('') === content]).toEqual([1, true])
})

it('resumes a read from now where it started, even before its first event', async () => {
  await send('PUT', 'now', 'text/plain', 'earlier')
  const reading = (await subscribe('now', '', 'now')).text()
  await send('POST', 'now', 'text/plain', 'later', { 'stream-closed': 'true' })
  const { id } = parseEvents((await reading).replace(/(?<=\n\n).*/s, ''))
  expect(parseEvents(await (await subscribe('now', id, 'now')).text()).data).toEqual(['later'])
})

it('rejects an id that it has not sent', async () => {
  await send('PUT', 'ids', 'text/plain', 'a')
  for (const id of ['-1', 'now', '0:1']) expect((await subscribe('ids', id)).status).toBe(400)
})
