// The unacknowledged bytes in the kernel's send buffer of a socket, from Linux's /proc/net/tcp.
//
// A writer is woken only once a third of that buffer is free, and it can hold 4 MiB. A client that reads 100 kB/s
// therefore looks stalled for 14 s at a time, while the kernel's count changes with each acknowledgment.

import { fstatSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { mapSliced } from '../../wire/async/time-slice.ts'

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
/** Reading takes longer with more sockets, and may use this fraction of the time. */
const dutyCycle = 1 / 10

export class KernelSendQueues {
  private readonly now: () => number
  private readonly onError: (error: unknown) => void
  /** By the socket's inode. Empty queues are left out. */
  private queues = new Map<number, number>()
  private readonly inodes = new WeakMap<Socket, number>()
  private nextReadAt = Number.NEGATIVE_INFINITY

  constructor(now: () => number, onError: (error: unknown) => void) {
    this.now = now
    this.onError = onError
  }

  /** The latest sample, if there is one. Each call starts the next, unless that is too early. */
  bytesOf(socket: Socket): number | undefined {
    const { fd = -1 } = (socket as { _handle?: { fd?: number } | null })._handle ?? {}
    if (fd < 0 || process.platform !== 'linux') return undefined
    if (this.now() >= this.nextReadAt) void this.read()
    const inode = this.inodes.get(socket) ?? fstatSync(fd).ino
    this.inodes.set(socket, inode)
    return this.queues.get(inode)
  }

  private async read(): Promise<void> {
    const start = this.now()
    this.nextReadAt = Number.POSITIVE_INFINITY
    const queues = new Map<number, number>()
    for (const path of tables) {
      try {
        const [, ...lines] = (await readFile(path, 'latin1')).split('\n')
        await mapSliced(lines, line => {
          // sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode
          const [, , , , sizes = '', , , , , inode] = line.trim().split(/ +/, 10)
          const bytes = Number.parseInt(sizes, 16)
          if (bytes > 0) queues.set(Number(inode), bytes)
        })
      } catch (error) {
        if (!unavailableCodes.has((error as NodeJS.ErrnoException).code)) this.onError(error)
      }
    }
    this.queues = queues
    this.nextReadAt = start + (this.now() - start) / dutyCycle
  }
}
