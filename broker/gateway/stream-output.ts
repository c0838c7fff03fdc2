// The sending side of a TCP or TLS socket whose protocol needs no framing from `Output`.

import type { Socket } from 'node:net'
import type { OutputSocket } from './output.ts'

export class StreamOutput implements OutputSocket {
  readonly stream: Socket

  constructor(stream: Socket) {
    this.stream = stream
  }

  get bufferedAmount(): number {
    return this.stream.writableLength
  }

  sendChunks(chunks: readonly Uint8Array[]): void {
    for (const chunk of chunks) if (this.stream.writable) this.stream.write(chunk)
  }

  cork(): void {
    this.stream.cork()
  }

  uncork(): void {
    this.stream.uncork()
  }
}
