// A TCP proxy that cuts connections after a chosen number of bytes in either direction, within or between frames.

import { once } from 'node:events'
import { type AddressInfo, createServer, connect as dial, type Server, type Socket } from 'node:net'

export class CuttingProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  cuts = 0

  private constructor(target: number, bytesUntilCut: () => number | undefined) {
    this.#server = createServer(near => {
      const far = dial(target, '127.0.0.1')
      let left = bytesUntilCut()
      const cut = (): void => {
        near.destroy()
        far.destroy()
      }
      const relay = (from: Socket, to: Socket): void => {
        this.#sockets.add(from)
        from.on('data', (chunk: Buffer) => {
          if (left === undefined) {
            to.write(chunk)
            return
          }
          if (chunk.length <= left) to.write(chunk)
          else {
            // The bytes before the cut are delivered before the stream ends.
            this.cuts++
            to.end(chunk.subarray(0, left))
            from.destroy()
          }
          left = Math.max(0, left - chunk.length)
        })
        from.on('error', cut)
        from.on('close', () => {
          this.#sockets.delete(from)
          to.end()
        })
      }
      relay(near, far)
      relay(far, near)
    })
  }

  /** `bytesUntilCut` is called once per connection, and returns undefined to leave it intact. */
  static async start(
    target: number,
    bytesUntilCut: () => number | undefined,
  ): Promise<CuttingProxy> {
    const proxy = new CuttingProxy(target, bytesUntilCut)
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`
  }

  async stop(): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }
}
