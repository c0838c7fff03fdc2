// Writes log lines to stderr without blocking. If the reader stalls (an unread pipe, or Ctrl-S in a terminal), a
// bounded number of bytes is buffered. Further lines are dropped, and their count is reported with the next line that
// is written.

import type { Writable } from 'node:stream'

const bufferBytesMax = 1 << 20
/** How long to wait for buffered lines at exit. */
const flushTimeoutMs = 500

export class LogSink {
  private readonly stream: Writable
  private droppedTotal = 0
  private unreported = 0

  constructor(stream: Writable = nonBlocking(process.stderr)) {
    this.stream = stream
    // A closed stderr must not crash the broker.
    stream.on('error', () => {})
  }

  /** Number of dropped lines. */
  get dropped(): number {
    return this.droppedTotal
  }

  /** `notice` formats the line that reports dropped lines. */
  write(line: string, notice: (dropped: number) => string): void {
    if (!this.stream.writable || this.stream.writableLength > bufferBytesMax) {
      this.droppedTotal++
      this.unreported++
      return
    }
    if (this.unreported > 0) this.stream.write(notice(this.unreported))
    this.unreported = 0
    this.stream.write(line)
  }

  /** Resolves when all lines are written or the flush times out. */
  flush(): Promise<void> {
    return new Promise(resolve => {
      const timer = setTimeout(resolve, flushTimeoutMs)
      this.stream.write('', () => {
        clearTimeout(timer)
        resolve()
      })
    })
  }
}

/** Node writes to terminals synchronously by default. */
function nonBlocking(stream: NodeJS.WriteStream): Writable {
  const { _handle: handle } = stream as {
    _handle?: { setBlocking?: (isBlocking: boolean) => void }
  }
  if (stream.isTTY) handle?.setBlocking?.(false)
  return stream
}
