// A real broker and react-dom on happy-dom. React renders with its own scheduler, so tests wait for conditions.

import { Window } from 'happy-dom'
import { createElement, type ReactElement, type ReactNode, StrictMode } from 'react'
import { flushSync } from 'react-dom'
import { type Container, createRoot } from 'react-dom/client'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { LogloomProvider } from '../../../client/react/index.ts'
import { until } from '../../support/until.ts'

/** The `clientId` of the connections under test. */
const clientId = 'react'
export const options = { clientId, retryBackoffMs: 1, retryBackoffMaxMs: 10 }

let window: Window
let names = 0

export const newName = (): string => `t${names++}`

export class World {
  broker!: RunningBroker
  /** A separate connection, for writes and admin calls. */
  client!: Client

  /** Registers the hooks of a test file. Each test fails if React logs an error. */
  constructor() {
    beforeAll(async () => {
      this.broker = await startBroker({ loglet: 'memory', port: 0 })
      this.client = await connect(this.broker.url)
      window = new Window()
      vi.stubGlobal('window', window)
    })
    beforeEach(() => {
      const logged = vi.spyOn(console, 'error').mockClear()
      onTestFinished(async () => {
        await this.expectSubscriptions([])
        expect(logged.mock.calls).toEqual([])
      })
    })
    afterAll(async () => {
      await this.client.close()
      await this.broker.close()
      await window.happyDOM.close()
    })
  }

  /** A provider with its own connection, in StrictMode. */
  readonly provide = (...children: ReactNode[]): ReactElement =>
    strict(createElement(LogloomProvider, { url: this.broker.url, options }, ...children))

  async connections() {
    const { connections } = await this.client.admin().listConnections()
    return connections.filter(({ client }) => client === clientId)
  }

  /** Waits until the connections under test have these numbers of subscriptions. */
  async expectSubscriptions(counts: readonly number[]): Promise<void> {
    const current = async () => (await this.connections()).map(each => each.subscriptions)
    await expect.poll(current, { interval: 5 }).toEqual(counts)
  }

  /** Creates a topic with these values. @returns its name */
  async topicWith(...values: readonly (string | number)[]): Promise<string> {
    const name = newName()
    await this.client.admin().createTopic(name)
    await this.send(name, ...values)
    return name
  }

  async send(topic: string, ...values: readonly (string | number)[]): Promise<void> {
    const producer = this.client.producer()
    await Promise.all(values.map(value => producer.send(topic, { value })))
    await producer.close()
  }
}

export const strict = (child: ReactNode): ReactElement => createElement(StrictMode, null, child)

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)

export function newContainer(): Container & { innerHTML: string } {
  return window.document.createElement('div')
}

/** Renders synchronously, and unmounts after the test. */
export function mount(element: ReactNode): { render(element: ReactNode): void } {
  const root = createRoot(newContainer())
  const render = (next: ReactNode): void => flushSync(() => root.render(next))
  onTestFinished(() => root.unmount())
  render(element)
  return { render }
}

/** A component that calls a hook, and what the hook has returned in each render. */
export function probe<T, A = undefined>(useHook: (argument: A) => T) {
  const results: T[] = []
  const Probe = ({ argument }: { readonly argument: A }): null => {
    results.push(useHook(argument))
    return null
  }
  return {
    results,
    element: (argument?: A) => createElement(Probe, { argument: argument as A }),
    /** Waits until the latest result meets the condition. */
    async until(condition: (result: T) => unknown): Promise<T> {
      await until(() => results.length > 0 && Boolean(condition(results.at(-1) as T)), 20_000)
      return results.at(-1) as T
    },
  }
}
