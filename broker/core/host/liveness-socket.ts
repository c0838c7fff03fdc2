// A Unix socket that accepts connections while its process is alive. The kernel closes it however the process ends. Any
// process that can see the file can connect, across containers and pid namespaces.

import {
  closeSync,
  existsSync,
  linkSync,
  mkdtempSync,
  openSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** An address holds 107 bytes on Linux and 103 on macOS; libuv silently truncates longer ones. */
const addressBytesMax = 103
/** On Windows, Node takes a path for the name of a pipe. */
const hasUnixSockets = process.platform !== 'win32'

export interface LivenessSocket {
  /** Hard-links the socket to a second path, replacing any existing file. */
  linkTo(file: string): void
  close(): void
}

/** Listens at `name` in `directory`. Undefined if that fails, as on some network and shared file systems. */
export async function listenAt(
  directory: string,
  name: string,
): Promise<LivenessSocket | undefined> {
  if (!hasUnixSockets) return undefined
  const server = createServer(peer => peer.destroy())
  try {
    await withAddress(directory, name, address => listen(server, address))
  } catch {
    return undefined
  }
  server.unref()
  const file = join(directory, name)
  return {
    linkTo: other => {
      const temporary = `${file}.new`
      try {
        linkSync(file, temporary)
        renameSync(temporary, other)
      } catch {
        // The socket keeps its first name, which is sufficient.
        rmSync(temporary, { force: true })
      }
    },
    close: () => {
      server.close()
      rmSync(file, { force: true })
    },
  }
}

/** Whether a live process is listening. Only ECONNREFUSED and ENOENT count as no, not a full backlog or EACCES. */
export async function isListeningAt(directory: string, name: string): Promise<boolean> {
  return hasUnixSockets && withAddress(directory, name, address => canConnect(address))
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    // Exclusive, so that a `node:cluster` worker listens itself instead of through its primary.
    server.listen({ path, exclusive: true }, () => {
      server.off('error', reject)
      server.on('error', () => {})
      resolve()
    })
  })
}

function canConnect(path: string): Promise<boolean> {
  return new Promise(resolve => {
    const peer = connect(path)
    peer.once('connect', () => {
      peer.destroy()
      resolve(true)
    })
    peer.once('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(code !== 'ECONNREFUSED' && code !== 'ENOENT'),
    )
  })
}

/** Runs `use` with an address for the file that is short enough for a socket. */
async function withAddress<T>(
  directory: string,
  name: string,
  use: (address: string) => Promise<T>,
): Promise<T> {
  const file = join(directory, name)
  if (Buffer.byteLength(file) <= addressBytesMax) return use(file)
  if (existsSync('/proc/self/fd')) {
    const fd = openSync(directory, 'r')
    try {
      return await use(`/proc/self/fd/${fd}/${name}`)
    } finally {
      closeSync(fd)
    }
  }
  const short = mkdtempSync(join(tmpdir(), 'll-'))
  try {
    symlinkSync(directory, join(short, 'd'))
    return await use(join(short, 'd', name))
  } finally {
    rmSync(short, { recursive: true, force: true })
  }
}
