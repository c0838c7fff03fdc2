import { describe, expect, it } from 'vitest'
import { useStream } from '../../../client/react/index.ts'
import { mount, newName, probe, World } from './setup.ts'

const world = new World()
const { provide } = world

async function streamWith(...values: readonly string[]) {
  const stream = world.client.stream(newName())
  await stream.create()
  await Promise.all(values.map(value => stream.append(value)))
  return stream
}

describe('useStream', () => {
  it('follows the text until the stream ends, with one subscription for all components', async () => {
    const stream = await streamWith()
    const useHook = () => useStream(stream.name)
    const [one, two] = [probe(useHook), probe(useHook)]
    mount(provide(one.element(), two.element()))
    expect(await one.until(({ isLoading }) => !isLoading)).toMatchObject({
      text: '',
      state: 'open',
    })
    await world.expectSubscriptions([1])
    await stream.append('Hello')
    await two.until(({ text }) => text === 'Hello')
    await stream.pipeFrom([', ', 'world'])
    const last = await two.until(({ state }) => state === 'ended')
    expect(last).toMatchObject({ text: 'Hello, world', error: undefined })
    await world.expectSubscriptions([0])
  })

  it('never shows a closed stream as open, and keeps the text of a failed one', async () => {
    const stream = await streamWith('part')
    await stream.fail('overloaded')
    const hook = probe(() => useStream(stream.name))
    mount(provide(hook.element()))
    expect(await hook.until(({ error }) => error)).toMatchObject({
      text: 'part',
      state: 'failed',
      error: { code: 'STREAM_FAILED', details: { reason: 'overloaded' } },
    })
    expect(hook.results.map(({ state }) => state)).not.toContain('open')
  })

  it('reports a missing stream, and finds it on retry', async () => {
    const stream = world.client.stream<number>(newName(), { as: 'json' })
    const hook = probe(() => useStream<number>(stream.name, { as: 'json' }))
    mount(provide(hook.element()))
    const { retry } = await hook.until(({ state }) => state === 'missing')
    await stream.create()
    await stream.pipeFrom([1, 2])
    retry()
    expect((await hook.until(({ state }) => state === 'ended')).values).toEqual([1, 2])
  })

  it('stops with an error at maxLength, and reads nothing without a name', async () => {
    const { name } = await streamWith('abc', 'def')
    const hook = probe((given: string | undefined) => useStream(given, { maxLength: 5 }))
    const root = mount(provide(hook.element(name)))
    expect(await hook.until(({ error }) => error)).toMatchObject({
      text: 'abc',
      state: undefined,
      error: { code: 'LIMIT_EXCEEDED' },
    })
    root.render(provide(hook.element(undefined)))
    expect(hook.results.at(-1)).toMatchObject({ text: '', isLoading: false, error: undefined })
    await world.expectSubscriptions([0])
  })
})
