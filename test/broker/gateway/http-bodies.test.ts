// HTTP edge cases: upgrade offers, JSON variants, slow bodies, and requests during shutdown.

import { once } from 'node:events'
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { jsonRecords } from '../../../broker/cli/produce/json-records.ts'
import { HttpRequest } from '../../../broker/gateway/http/request.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { until } from '../../support/until.ts'

const { broker } = useMemoryBroker()
const records = '/topics/t/records'

function begin(to: RunningBroker, path: string, options: object = {}): ClientRequest {
  const sent = request({ host: '127.0.0.1', port: to.port, path, method: 'POST', ...options })
  onTestFinished(() => void sent.on('error', () => {}).destroy())
  return sent
}

const responseOf = async (sent: ClientRequest): Promise<IncomingMessage> =>
  (await once(sent, 'response'))[0] as IncomingMessage

async function outcomeOf(sent: ClientRequest): Promise<string> {
  const response = await responseOf(sent)
  return `${response.statusCode} ${await text(response)}`
}

const post = (body: string | Buffer, query = ''): Promise<string> =>
  outcomeOf(begin(broker(), records + query).end(body))

async function stored(query = ''): Promise<Record<string, unknown>[]> {
  const page = await fetch(`http://127.0.0.1:${broker().port}${records}${query}`)
  return ((await page.json()) as { records: Record<string, unknown>[] }).records
}

it('ignores an offer to upgrade to anything but WebSocket, and keeps the connection', async () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': '' }
  const first = begin(broker(), records, { agent, headers }).end('{"value":"a"}')
  expect(await outcomeOf(first)).toMatch(/^200 .*"offset":0/)
  const second = begin(broker(), '/health', { agent, headers, method: 'GET' }).end()
  expect([await outcomeOf(second), second.reusedSocket]).toEqual([
    expect.stringMatching(/^200/),
    true,
  ])
})

describe('base64', () => {
  const bytes = Buffer.alloc(61, 0xfb)
  const base64 = bytes.toString('base64')
  const fromCli = (line: string): unknown => jsonRecords(true).parse(Buffer.from(line), 1)?.value

  it.each([
    ['lines', base64.replace(/.{76}|$/g, '$&\n')],
    ['MIME lines', base64.replace(/.{76}/g, '$&\r\n')],
    ['the URL alphabet', bytes.toString('base64url')],
  ])('is accepted with %s, as on the command line', async (_, input) => {
    const form = { base64: input }
    const line = JSON.stringify({ key: form, value: form, headers: { h: form } })
    await post(line)
    const shown = { base64 }
    expect(await stored()).toMatchObject([{ key: shown, value: shown, headers: { h: shown } }])
    expect(fromCli(line)).toEqual(bytes)
  })

  it.each(['a b', '*', 'A', 'QQ==QQ=='])('that is invalid is rejected: %s', async input => {
    const line = JSON.stringify({ value: { base64: input } })
    expect(await post(line)).toMatch(/^400 .*value is not base64/)
    expect(() => fromCli(line)).toThrow('value is not base64')
  })

  it('is not confused with text that looks like it', async () => {
    await post(JSON.stringify({ value: '{"base64":"QQ=="}' }))
    expect(await stored('?as=json')).toMatchObject([{ value: '{"base64":"QQ=="}' }])
  })
})

it('writes and reads repeated headers', async () => {
  const headerList = [
    ['hop', 'first'],
    ['hop', { base64: '/w==' }],
  ]
  await post(
    JSON.stringify([
      { value: 1, headerList },
      { value: 2, headers: { a: 'b' } },
    ]),
  )
  const [repeated, plain] = await stored()
  expect(repeated).toMatchObject({ headers: { hop: { base64: '/w==' } }, headerList })
  expect(plain).not.toHaveProperty('headerList')
  for (const wrong of [{}, [7], [['a']], [[1, 'b']], [['a', 'b', 'c']]])
    expect(await post(JSON.stringify({ value: 1, headerList: wrong }))).toContain('list of pairs')
})

it.each([
  ['[{"value":1},]', '', 'extra comma after record 0'],
  ['[{"value":1}, {"value":"é😀" x}]', '', 'record 1 is not JSON: character 16 is \\"x\\"'],
  ['[{"value":1},{"value":1 ]', '', 'record 1 is not JSON: it ends too early'],
  ['{"value":1}\n\n{"value":1,"é":2}', '', 'line 3: unknown field \\"é\\"'],
  ['[\n  {"value":1}\n]', '?atomic=false', 'line 1 begins an array'],
  ['{\n  "value":1\n}', '?atomic=false', 'write each record on one line'],
])('explains the error in %j%s', async (body, query, message) => {
  expect(await post(body, query)).toContain(message)
})

it.each(['', '?atomic=false'])(
  'accepts concatenated files with byte order marks%s',
  async query => {
    await post(
      '\uFEFF{"v\\u0061lue": {"id": 12345678901234567890}}\r\n\uFEFF{"value":"\\u00e9"}\n',
      query,
    )
    expect(await stored()).toMatchObject([{ value: '{"id":12345678901234567890}' }, { value: 'é' }])
  },
)

it('checks the host and the origin of each request, also after an allowed one', async () => {
  const statusOf = async (headers: object): Promise<number | undefined> =>
    (await responseOf(begin(broker(), records, { headers }).end('{"value":1}'))).statusCode
  const [host, origin] = [{ host: 'other.example' }, { origin: 'https://other.example' }]
  const statuses = []
  for (const headers of [{}, origin, origin, {}, host, host]) statuses.push(await statusOf(headers))
  expect(statuses).toEqual([200, 403, 403, 200, 421, 421])
})

describe('NDJSON with atomic=false', () => {
  it('may be UTF-16 with a byte order mark', async () => {
    await post(Buffer.from('\uFEFF{"value":"Ċ"}\r\n{"value":"b"}', 'utf16le'), '?atomic=false')
    expect(await stored()).toMatchObject([{ value: 'Ċ' }, { value: 'b' }])
  })

  it('is written when the input pauses, and a timeout is reported', async () => {
    const strict = await storedBroker({ loglet: 'memory', settings: { messageTimeoutMs: 1000 } })
    const sent = begin(strict, `${records}?atomic=false`)
    sent.write('{"value":1}\n{"value":2}\n{"val')
    expect(await outcomeOf(sent)).toMatch(/^200 \{"lines":2,.*\n.*messageTimeoutMs/)
  })
})

it('lets a body take longer than messageTimeoutMs only while it makes progress', async () => {
  const strict = await storedBroker({ loglet: 'memory', settings: { messageTimeoutMs: 1000 } })
  const [steady, stalled] = [begin(strict, records), begin(strict, records)]
  const cut = once(stalled, 'error')
  stalled.write(' '.repeat(100_000))
  let isCut = false
  void cut.then(() => (isCut = true))
  // The steady body begins first, so it has outlasted the timeout once the other one is cut.
  for (let extra = 0; extra < 5; extra += Number(isCut)) {
    steady.write(' '.repeat(16 << 10))
    if (!isCut) stalled.write(' ')
    await sleep(50)
  }
  expect(await outcomeOf(steady.end('{"value":1}'))).toMatch(/^200 /)
})

it('completes in-flight requests on shutdown', async () => {
  const stopping = await storedBroker({ loglet: 'memory', settings: { drainMs: 50_000 } })
  const lines = begin(stopping, `${records}?atomic=false`)
  lines.write('{"value":1}\n')
  const parts = await responseOf(lines)
  const headers = { expect: '100-continue' }
  const upload = begin(stopping, records, { headers })
  const poll = begin(stopping, `${records}?from=1&wait=60000`, { headers, method: 'GET' }).end()
  const polled = outcomeOf(poll)
  await Promise.all([once(upload, 'continue'), once(poll, 'continue')])
  const closed = stopping.close()
  expect(await polled).toMatch(/^200 .*"records":\[\]/)
  lines.end()
  expect(await text(parts)).toMatch(/^\{"lines":1,.*\n.*SHUTTING_DOWN/)
  const response = await responseOf(upload.end('{"value":2}'))
  expect([response.statusCode, response.headers.connection]).toEqual([200, 'close'])
  await closed
})

it('ends an atomic=false request if shutdown starts during a write', async () => {
  const settings = { drainMs: 600_000, messageTimeoutMs: 600_000 }
  const stopping = await storedBroker({ loglet: 'memory', settings })
  let closed: Promise<void> | undefined
  const write = vi.spyOn(HttpRequest.prototype, 'write')
  onTestFinished(() => write.mockRestore())
  write.mockImplementationOnce(async function (this: HttpRequest, line) {
    closed = stopping.close()
    await until(() => this.caller.isInterrupted)
    await this.write(line)
  })
  const lines = begin(stopping, `${records}?atomic=false`)
  lines.write('{"value":1}\n')
  expect(await outcomeOf(lines)).toMatch(/^200 \{"lines":1,.*\n.*SHUTTING_DOWN/)
  await closed
})

it('allows credentials only for explicitly listed origins', async () => {
  const named = 'https://app.example'
  const settings = { authentication: 'required', allowedOrigins: ['*', `${named}/`] } as const
  const secured = await storedBroker({ settings })
  const allows = async (origin: string, method: string): Promise<unknown> => {
    const response = await responseOf(
      begin(secured, '/session', { method, headers: { origin } }).end(),
    )
    return response.headers['access-control-allow-credentials']
  }
  for (const method of ['OPTIONS', 'POST']) {
    expect(await allows(named, method)).toBe('true')
    for (const other of ['https://other.example', 'http://localhost:3000', 'null'])
      expect(await allows(other, method)).toBeUndefined()
  }
})

it.each([
  ['LOG_UNAVAILABLE', 503, true],
  ['THROTTLED', 429, true],
  ['UNKNOWN_TOPIC', 404, false],
] as const)(
  'tells a reconnecting EventSource whether to retry after %s',
  async (code, status, isRetried) => {
    const spy = vi.spyOn(HttpRequest.prototype, 'run')
    onTestFinished(() => spy.mockRestore())
    spy.mockRejectedValue(new LogloomError(code, 'why', { retryAfterMs: 2500 }))
    const get = (headers: object): Promise<string> =>
      outcomeOf(begin(broker(), records, { method: 'GET', headers }).end())
    const accept = 'text/event-stream'
    const first = await get({ accept })
    const body = first.slice(4)
    expect([Number.parseInt(first, 10), body]).toEqual([status, expect.stringContaining(code)])
    expect(await get({ accept, 'last-event-id': '0:7' })).toBe(
      isRetried ? `200 retry: 3000\nid: 0:7\nevent: error\ndata: ${body}\n\n` : first,
    )
  },
)
