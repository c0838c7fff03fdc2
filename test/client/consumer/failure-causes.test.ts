import { expect, it } from 'vitest'
import { stackWithCauses } from '../../../client/consumer/dead-letter.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()
const refused = new AggregateError(['a', 'b'].map(host => new Error(`connect ${host}`)))
const fetchError = new TypeError('fetch failed', {
  cause: Object.assign(refused, { code: 'ECONNREFUSED' }),
})
const stack = `${fetchError.stack}\ncaused by: (ECONNREFUSED)\ncaused by: connect a\ncaused by: connect b`
const causesOf = (error: unknown): string[] =>
  stackWithCauses(error).split('\ncaused by: ').slice(1)

it("a failed job has the handler's message, and the causes in its stack", async () => {
  const jobs = (await client()).jobs('calls')
  await jobs.add({}, { id: 'a' })
  const stop = new AbortController()
  const working = jobs.work(() => Promise.reject(fetchError), {
    attempts: 1,
    onError: () => {},
    signal: stop.signal,
  })
  await expect(jobs.result('a')).rejects.toThrow(/fetch failed$/)
  expect(await jobs.get('a')).toMatchObject({ error: 'fetch failed' })
  const failed = []
  for await (const job of jobs.list('failed')) failed.push(job)
  expect(failed).toMatchObject([{ error: { message: 'fetch failed', stack } }])
  stop.abort()
  await working
})

it.each(['consumer', 'queue'] as const)(
  'the dead letter of a %s has them in its headers',
  async kind => {
    const app = await client()
    await app.producer().send(kind, { value: 'a' })
    const deadLetter = `${kind}.dead`
    const options = { topics: [kind], autoOffsetReset: 'earliest' } as const
    const fail = (): Promise<never> => Promise.reject(fetchError)
    const running =
      kind === 'consumer'
        ? app.consumer({ ...options, groupId: kind }).run(fail, { deadLetter })
        : app
            .queue({
              ...options,
              group: kind,
              deadLetter,
              deliveryCountLimit: 1,
              onError: () => {},
            })
            .run(fail)
    for await (const letter of app.read(deadLetter, { from: 'beginning' })) {
      expect(letter.header('__dlq.errors.message')).toBe('fetch failed')
      expect(letter.header('__dlq.errors.stack')).toBe(stack)
      break
    }
    await app.close()
    await running
  },
)

it('describes cyclic, endless, repeated and unreadable causes', () => {
  const cyclic = new Error('a')
  cyclic.cause = new Error('b', { cause: cyclic })
  expect(causesOf(cyclic)).toEqual(['b'])
  const endless = (depth: number): unknown => ({
    message: `${depth}`,
    get cause() {
      return endless(depth + 1)
    },
  })
  expect(causesOf(endless(0)).join('')).toBe('12345678')
  expect(causesOf(new Error('a: b', { cause: 'b' }))).toEqual([])
  expect(
    stackWithCauses({
      message: 'a',
      get cause() {
        throw cyclic
      },
    }),
  ).toBe('')
  expect(stackWithCauses(null)).toBe('')
})

it('truncates a long stack instead of its cause', () => {
  const text = stackWithCauses(new Error('x'.repeat(5000), { cause: 'root' }))
  expect([text.length, text.slice(-17)]).toEqual([4096, 'x\ncaused by: root'])
})
