// The unacknowledged bytes in the kernel's send buffer of a socket, from Linux's /proc/net/tcp.
//
// A writer is woken only once a third of that buffer is free, and it can hold 4 MiB. A client that reads 100 kB/s
// therefore looks stalled for 14 s at a time, while the kernel's count changes with each acknowledgment.

import { fstatSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'

/** The default limit of a TCP send buffer on Linux. */
export const sendBufferBytesMax = 4 << 20

const tables = ['/proc/self/net/tcp', '/proc/self/net/tcp6']
/** Other systems, a kernel without IPv6, and sandboxes. */
const unavailableCodes: ReadonlySet<unknown> = new Set([
  'ENOENT',
  'EACCES',
  'EPERM',
  'ERR_ACCESS_DENIED',
])
/** The columns of a socket whose queue is not empty: tx_queue, and after rx_queue and four more, its inode. */
const backlogLine = /^ *\d+: \S+ \S+ \S+ (?!0{8})(\w{8}):\S+ \S+ \S+ +\d+ +\d+ (\d+)/gm
/** Reading takes longer with more sockets, so a pause follows it. */
const pauseFactor = 4
const pauseMsMax = 1000

export interface QueueSample {
  /** When the reading began. A busy broker's samples can be seconds old. */
  readonly at: number
  readonly bytes: number
}

export class KernelSendQueues {
  private readonly now: () => number
  private readonly onError: (error: unknown) => void
  /** By the socket's inode. Empty queues are left out. */
  private queues = new Map<number, number>()
  private readAt = Number.NEGATIVE_INFINITY
  private nextReadAt = Number.NEGATIVE_INFINITY
  private readonly inodes = new WeakMap<Socket, number>()

  constructor(now: () => number, onError: (error: unknown) => void) {
    this.now = now
    this.onError = onError
  }

  /** The latest sample; undefined on other systems. Each call starts the next, unless that is too early. */
  sample(socket: Socket): QueueSample | undefined {
    const { fd = -1 } = (socket as { _handle?: { fd?: number } | null })._handle ?? {}
    if (fd < 0 || process.platform !== 'linux') return undefined
    if (this.now() >= this.nextReadAt) void this.read()
    const inode = this.inodes.get(socket) ?? fstatSync(fd).ino
    this.inodes.set(socket, inode)
    return { at: this.readAt, bytes: this.queues.get(inode) ?? 0 }
  }

  private async read(): Promise<void> {
    const start = this.now()
    this.nextReadAt = Number.POSITIVE_INFINITY
    const queues = new Map<number, number>()
    for (const path of tables) {
      try {
        for (const [, bytes = '', inode] of (await readFile(path, 'latin1')).matchAll(backlogLine))
          queues.set(Number(inode), Number.parseInt(bytes, 16))
      } catch (error) {
        if (!unavailableCodes.has((error as NodeJS.ErrnoException).code)) this.onError(error)
      }
    }
    this.queues = queues
    this.readAt = start
    this.nextReadAt = this.now() + Math.min(pauseMsMax, pauseFactor * (this.now() - start))
  }
}
