// A browser page on a slow link, with a token function, and the backend that it shares data with.

import { Window } from 'happy-dom'
import { createElement } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'
import { vi } from 'vitest'
import { systemClock } from '../../../../client/base/clock.ts'
import { type Client, type ClientOptions, connect } from '../../../../client/index.ts'
import { LogloomProvider } from '../../../../client/react/index.ts'
import { adminToken } from '../../service/service-node.ts'
import type { ClientProcess } from '../client-process.ts'
import { type Simulation, simulate } from '../simulation.ts'
import type { Network } from '../socket-pair.ts'

const operations = ['read', 'write', 'create', 'describe'] as const
const grants = [
  { resource: 'topic', pattern: 'literal', name: '*', operations },
  { resource: 'topic', pattern: 'prefixed', name: '/', operations },
  { resource: 'group', pattern: 'literal', name: '*', operations: ['read', 'describe'] },
] as const

/** Runs `main` in virtual time, with a broker that requires authentication. */
export async function simulatePage(
  seed: number,
  main: (page: Page) => Promise<void>,
): Promise<void> {
  const window = new Window()
  vi.stubGlobal('window', window)
  // The hooks limit their render rate with this clock.
  const timers = vi.spyOn(systemClock, 'schedule')
  try {
    await simulate(seed, { authentication: 'required' }, async simulation => {
      const backend = await simulation.spawn().connect({ token: adminToken })
      const page = new Page(simulation, backend, window)
      timers.mockImplementation((ms, run) => page.process.schedule(ms, run))
      await main(page)
    })
  } finally {
    timers.mockRestore()
    vi.unstubAllGlobals()
    await window.happyDOM.close()
  }
}

export class Page {
  readonly simulation: Simulation
  readonly process: ClientProcess
  readonly network: Network
  /** A client with a perfect network. */
  readonly backend: Client
  /** The user who is signed in. */
  subject = 'ann'
  tokenTtlMs = 300_000
  /** Called before each token is requested. */
  onToken: () => void = () => {}
  readonly #window: Window

  constructor(simulation: Simulation, backend: Client, window: Window) {
    this.simulation = simulation
    this.backend = backend
    this.#window = window
    this.process = simulation.spawn()
    this.network = Object.assign(this.process.network, {
      isBrowser: true,
      latencyMs: 50,
      uploadRate: 30,
      downloadRate: 30,
      bufferBytes: 64 << 10,
    })
  }

  get url(): string {
    return `ws://${this.process.host}`
  }

  get options(): ClientOptions {
    return { token: () => this.#token(), clock: this.process.clock }
  }

  connect(urls: readonly string[] = [this.url]): Promise<Client> {
    return connect(urls, { ...this.options, lazy: true })
  }

  /** Mounts a component that calls the hook, in a provider. @returns a function that gives its latest result */
  render<T>(useHook: () => T): () => T {
    let result: T
    const Component = (): null => {
      result = useHook()
      return null
    }
    const { url, options } = this
    const root = createRoot(this.#window.document.createElement('div'))
    flushSync(() =>
      root.render(createElement(LogloomProvider, { url, options }, createElement(Component))),
    )
    return () => result
  }

  /** The request to the application's server takes the same network. */
  async #token(): Promise<string> {
    this.onToken()
    await this.process.sleep(2 * this.network.latencyMs)
    if (this.network.stalledUntil > this.simulation.now) throw new TypeError('Failed to fetch')
    const { subject, tokenTtlMs: ttlMs } = this
    return (await this.backend.admin().mintToken({ subject, grants, ttlMs })).token
  }
}
