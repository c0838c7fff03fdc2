// A proxy for an S3 server that recognizes the steps of a trim by their requests, and crashes the brokers at one.

import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'

export const steps = [
  'append',
  'upload checkpoint',
  'verify checkpoint',
  'record checkpoint',
  'mark trim',
  'delete blocks',
  'remove checkpoint',
] as const
export type Step = (typeof steps)[number]

/** The step's request is dropped, takes effect before the crash, or reaches the server after the restart. */
export const timings = ['before', 'after', 'late'] as const
export type Timing = (typeof timings)[number]

interface Trap {
  readonly step: Step
  readonly timing: Timing
  readonly crash: () => Promise<void>
  readonly done: (crashed: Promise<void>) => void
}

export class CrashProxy {
  private readonly target: URL
  private readonly server = createServer((incoming, response) => {
    this.handle(incoming).then(
      upstream => {
        if (upstream === undefined) response.destroy()
        else response.writeHead(upstream.status, upstream.headers).end(upstream.body)
      },
      // A broker was killed in the middle of its request.
      () => response.destroy(),
    )
  })
  private trap: Trap | undefined
  private late: (() => Promise<unknown>) | undefined
  private lastCheckpointStep: Step | undefined

  private constructor(target: string) {
    this.target = new URL(target)
  }

  static async start(target: string): Promise<CrashProxy> {
    const proxy = new CrashProxy(target)
    await once(proxy.server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`
  }

  /** Calls `crash` at the next request of this step, which gets no response. Resolves when `crash` has. */
  crashAt(step: Step, timing: Timing, crash: () => Promise<void>): Promise<void> {
    this.lastCheckpointStep = undefined
    return new Promise(done => {
      this.trap = { step, timing, crash, done }
    })
  }

  /** Sends the request that a `late` crash has held back, if there is one. */
  async deliverLate(): Promise<void> {
    await this.late?.()
    this.late = undefined
  }

  close(): void {
    this.server.close().closeAllConnections()
  }

  private async handle(incoming: IncomingMessage): Promise<Upstream | undefined> {
    const body = await buffer(incoming)
    const send = (): Promise<Upstream> => forward(this.target, incoming, body)
    const step = this.stepOf(incoming, body)
    const { trap } = this
    if (trap === undefined || trap.step !== step) return send()
    this.trap = undefined
    if (trap.timing === 'late') this.late = send
    trap.done(trap.timing === 'after' ? send().then(trap.crash) : trap.crash())
    return undefined
  }

  /** The keys are described in loglets/block/keys.ts. */
  private stepOf({ method, url = '' }: IncomingMessage, body: Buffer): Step | undefined {
    const [path = ''] = url.split('?')
    if (method === 'POST') return body.includes('checkpoint-') ? undefined : 'delete blocks'
    if (method === 'PUT' && path.endsWith('/metastore'))
      return this.lastCheckpointStep === 'verify checkpoint' ? 'record checkpoint' : undefined
    if (!path.includes('/checkpoint-')) {
      if (method !== 'PUT') return undefined
      return path.includes('/b/') ? 'append' : path.includes('/m/2.') ? 'mark trim' : undefined
    }
    if (method === 'PUT' && path.endsWith('/m/0')) return 'remove checkpoint'
    if (!path.includes('/b/')) return undefined
    if (method === 'PUT') this.lastCheckpointStep = 'upload checkpoint'
    else if (this.lastCheckpointStep !== undefined) this.lastCheckpointStep = 'verify checkpoint'
    return this.lastCheckpointStep
  }
}

interface Upstream {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly body: Buffer
}

/** The host header is signed, so it stays. */
async function forward(target: URL, incoming: IncomingMessage, body: Buffer): Promise<Upstream> {
  const { expect: _, ...headers } = incoming.headers
  const { hostname, port } = target
  const { method, url: path } = incoming
  const outgoing = request({ hostname, port, method, path, headers, agent: false }).end(body)
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage]
  const { connection: __, ...kept } = response.headers
  return { status: response.statusCode ?? 502, headers: kept, body: await buffer(response) }
}
