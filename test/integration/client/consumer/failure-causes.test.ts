import { expect, it } from 'vitest'
import { messageWithCauses } from '../../../../client/consumer/dead-letter.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()
const refused = new AggregateError(['a', 'b'].map(host => new Error(`connect ${host}`)))
const fetchError = new TypeError('fetch failed', {
  cause: Object.assign(refused, { code: 'ECONNREFUSED' }),
})
const described =
  'fetch failed; caused by: (ECONNREFUSED); caused by: connect a; caused by: connect b'

it('a failed job shows the causes of its error', async () => {
  const jobs = (await client()).jobs('calls')
  await jobs.add({}, { id: 'a' })
  const stop = new AbortController()
  const working = jobs.work(() => Promise.reject(fetchError), {
    attempts: 1,
    onError: () => {},
    signal: stop.signal,
  })
  await expect(jobs.result('a')).rejects.toThrow(described)
  expect(await jobs.get('a')).toMatchObject({ error: described })
  const failed = []
  for await (const job of jobs.list('failed')) failed.push(job)
  expect(failed).toMatchObject([{ error: { message: described } }])
  stop.abort()
  await working
})

it('describes cyclic, endless, repeated and unreadable causes', () => {
  const cyclic = new Error('a')
  cyclic.cause = new Error('b', { cause: cyclic })
  expect(messageWithCauses(cyclic)).toBe('a; caused by: b')
  const endless = (depth: number): unknown => ({
    message: `${depth}`,
    get cause() {
      return endless(depth + 1)
    },
  })
  expect(messageWithCauses(endless(0))).toMatch(/^0; .*caused by: 8$/)
  expect(messageWithCauses(new Error('a: b', { cause: 'b' }))).toBe('a: b')
  expect(
    messageWithCauses({
      message: 'a',
      get cause() {
        throw cyclic
      },
    }),
  ).toBe('a')
  expect(messageWithCauses(null)).toBe('null')
})

it('truncates a long message instead of its cause', () => {
  const text = messageWithCauses(new Error('x'.repeat(5000), { cause: 'root' }))
  expect([text.length, text.slice(-18)]).toEqual([1024, 'x; caused by: root'])
})
