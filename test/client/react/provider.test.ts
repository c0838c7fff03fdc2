import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Activity, createElement, type ReactNode, Suspense, useEffect } from 'react'
import { hydrateRoot } from 'react-dom/client'
import { renderToString } from 'react-dom/server'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect, connectReader } from '../../../client/index.ts'
import {
  LogloomProvider,
  LogloomReaderProvider,
  type ProviderProps,
  useClient,
  useRecords,
  useRows,
  useStatus,
} from '../../../client/react/index.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { mount, newContainer, newName, options, probe, strict, World } from './setup.ts'

const world = new World()
const { provide } = world

const provider = (props: ProviderProps, ...children: ReactNode[]) =>
  strict(createElement(LogloomProvider, props, ...children))
const isOpen = ({ type }: { readonly type: string }) => type === 'open'

describe('a provider with a URL', () => {
  it('opens one connection in StrictMode, and closes it when it unmounts', async () => {
    let tokenCalls = 0
    const token = () => `token${++tokenCalls}`
    const [status, client] = [probe(useStatus), probe(useClient)]
    const props = { url: world.broker.url, options: { ...options, token } }
    const root = mount(provider(props, status.element(), client.element()))
    await status.until(isOpen)
    await world.expectSubscriptions([0])
    expect(tokenCalls).toBe(1)
    expect(new Set(client.results.filter(Boolean)).size).toBe(1)
    root.render(null)
    await world.expectSubscriptions([])
    expect(client.results.at(-1)?.currentStatus.type).toBe('closed')
  })

  it.each(['around', 'inside'])(
    'gives no closed client to effects after an <Activity> %s it was hidden',
    async position => {
      const seen: string[] = []
      let isActive = false
      const page = probe(() => {
        const client = useClient()
        useEffect(() => {
          if (client === undefined) return undefined
          seen.push(client.currentStatus.type)
          isActive = true
          return () => void (isActive = false)
        }, [client])
        return client
      })
      const status = probe(useStatus)
      const [props, child] = [{ url: world.broker.url, options }, page.element()]
      const whole = provider(props, child)
      const app = (mode: 'visible' | 'hidden') =>
        position === 'around'
          ? createElement(Activity, { mode, children: whole })
          : provider(props, status.element(), createElement(Activity, { mode, children: child }))
      const root = mount(app('visible'))
      await until(() => isActive)
      const first = page.results.at(-1)
      root.render(app('hidden'))
      await until(() => !isActive)
      if (position === 'inside') {
        await first?.close()
        status.results.at(-1)?.retry()
      }
      await until(() => first?.currentStatus.type === 'closed')
      root.render(app('visible'))
      await until(() => isActive && page.results.at(-1) !== first)
      expect(seen).not.toContain('closed')
    },
  )

  it('keeps its client with inline options, and resumes with the latest token function', async () => {
    const proxy = await TcpProxy.start(world.broker.port)
    onTestFinished(() => proxy.close())
    const name = await world.topicWith('a')
    const used: string[] = []
    const hook = probe(() => ({ ...useRecords(name), status: useStatus(), client: useClient() }))
    const app = (user: string) => {
      const token = () => (used.push(user), user)
      return provider({ url: [proxy.url], options: { ...options, token } }, hook.element())
    }
    const root = mount(app('first'))
    const { client } = await hook.until(({ records }) => records.length === 1)
    root.render(app('second'))
    proxy.cut()
    await hook.until(({ status }) => !isOpen(status))
    await world.send(name, 'b')
    proxy.restore()
    const result = await hook.until(({ records, status }) => records.length > 1 && isOpen(status))
    expect(result.records.map(({ value }) => value)).toEqual(['a', 'b'])
    expect(result.client).toBe(client)
    expect(used.lastIndexOf('first')).toBe(0)
  })

  it('starts over when a token string changes', async () => {
    const name = await world.topicWith('a')
    const hook = probe(() => ({ ...useRecords(name), client: useClient() }))
    const app = (token: string) =>
      provider({ url: world.broker.url, options: { ...options, token } }, hook.element())
    const root = mount(app('ann'))
    const { client } = await hook.until(({ isLoading }) => !isLoading)
    hook.results.length = 0
    root.render(app('bob'))
    expect(hook.results[0]).toMatchObject({ records: [], client: undefined })
    await hook.until(({ isLoading }) => !isLoading)
    await until(() => client?.currentStatus.type === 'closed')
    await world.expectSubscriptions([1])
  })

  it('reconnects on retry after the broker has rejected its token', () =>
    withDirectory(async data => {
      await using broker = await startBroker({ data, port: 0, authentication: 'required' })
      let token = 'wrong'
      const [status, records] = [probe(useStatus), probe(() => useRecords('chat'))]
      const props = { url: broker.url, options: { ...options, token: () => token } }
      const root = mount(provider(props, status.element(), records.element()))
      const error = { code: 'AUTHENTICATION_FAILED' }
      const closed = await status.until(({ type }) => type === 'closed')
      expect(closed).toMatchObject({ error })
      expect(await records.until(({ isLoading }) => !isLoading)).toMatchObject({ error })
      token = await readFile(join(data, 'admin.token'), 'utf8')
      closed.retry()
      await records.until(result => !result.isLoading && !result.error)
      await status.until(({ type }) => type !== 'closed')
      root.render(null)
    }))

  it('reports an invalid URL in each hook', async () => {
    const [status, records] = [probe(useStatus), probe(() => useRecords('chat'))]
    mount(provider({ url: '5640' }, status.element(), records.element()))
    const error = { message: '5640 is not a broker address' }
    expect(await status.until(({ type }) => type === 'closed')).toMatchObject({ error })
    expect(await records.until(({ isLoading }) => !isLoading)).toMatchObject({ error })
  })
})

describe('a provider with a client', () => {
  it('has it in the first render, and leaves it open', async () => {
    const name = await world.topicWith()
    await using client = await connect(world.broker.url, options)
    const hook = probe(() => ({ ...useRecords(name), client: useClient() }))
    const root = mount(provider({ client }, hook.element()))
    expect(hook.results[0]?.client).toBe(client)
    await hook.until(({ isLoading }) => !isLoading)
    await world.expectSubscriptions([1])
    root.render(null)
    await world.expectSubscriptions([0])
    expect(client.currentStatus.type).toBe('open')
  })

  it('works with connectReader, and reports that the client was closed', async () => {
    const name = await world.topicWith('a')
    const client = await connectReader(world.broker.url, options)
    const hook = probe(() => ({ ...useRecords(name), status: useStatus() }))
    mount(createElement(LogloomReaderProvider, { client }, hook.element()))
    await hook.until(({ records }) => records.length === 1)
    await client.close()
    const { error } = await hook.until(({ error, status }) => error && status.type === 'closed')
    expect(error?.code).toBe('CONNECTION_CLOSED')
  })
})

it('useStatus returns to open when a wait for a topic ends', async () => {
  const [status, records] = [probe(useStatus), probe((name: string | null) => useRecords(name))]
  const root = mount(provide(status.element(), records.element(newName())))
  await status.until(({ type }) => type === 'waiting')
  root.render(provide(status.element(), records.element(null)))
  await status.until(isOpen)
})

it('renders on the server without connecting, and hydrates without a mismatch', async () => {
  const name = await world.topicWith('hello')
  let tokenCalls = 0
  const Page = () => {
    const { records, isLoading } = useRecords(name)
    const text = isLoading ? 'loading' : records[0]?.value
    return createElement('p', null, `${useStatus().type} ${typeof useClient()} ${text}`)
  }
  const token = () => `token${++tokenCalls}`
  const page = createElement(Suspense, null, createElement(Page))
  const app = provider({ url: world.broker.url, options: { ...options, token } }, page)
  const container = newContainer()
  container.innerHTML = renderToString(app)
  expect(container.innerHTML).toContain('<p>connecting undefined loading</p>')
  expect([await world.connections(), tokenCalls]).toEqual([[], 0])

  const errors: unknown[] = []
  const root = hydrateRoot(container, app, { onRecoverableError: error => errors.push(error) })
  onTestFinished(() => root.unmount())
  await until(() => container.innerHTML.includes('<p>open object hello</p>'))
  expect([errors, tokenCalls]).toEqual([[], 1])
})

describe('a mistake throws in the first render', () => {
  const url = 'localhost:5640'
  const call = (useHook: () => unknown) => probe(useHook).element()
  const inside = (useHook: () => unknown) => provider({ url }, call(useHook))
  const readOnly = (useHook: () => unknown) =>
    createElement(LogloomReaderProvider, { url }, call(useHook))

  it.each([
    ['useStatus needs a provider', call(useStatus)],
    ['needs either client, or url', provider({} as never)],
    ['not of type Promise', provider({ client: Promise.resolve() as never })],
    ['useRows needs the full client', readOnly(() => useRows('t'))],
    ['useClient needs the full client', readOnly(useClient)],
    ['last must be a number from 1 to', inside(() => useRecords('t', { last: 0 }))],
    ['maxRecords must be a number from 100', inside(() => useRecords('t', { maxRecords: 5 }))],
    ['has no option limit: use last', inside(() => useRecords('t', { limit: 5 } as never))],
    ['a topic must be a name', inside(() => useRecords(5 as never))],
    ['maxRows must be a number ≥ 1', inside(() => useRows('t', { maxRows: 0 }))],
  ])('%s', (message, element) => {
    expect(() => renderToString(element)).toThrow(message)
  })
})
