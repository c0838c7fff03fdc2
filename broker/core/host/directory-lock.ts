// Ensures that only one process at a time uses a data directory. The holder listens on a Unix socket in the directory,
// and the kernel refuses connections to it as soon as the holder dies. This works across containers and pid namespaces.
//
//   LOCK                the holder: `PID START NONCE KIND HOST`; earlier releases use only the first three fields
//   LOCK.NONCE.sock     accepts connections while the holder is alive
//   LOCK.sock           the same socket, in case an operator has deleted LOCK
//   LOCK.after.NONCE    a hard link that only one successor of a dead holder can create
//
// Sockets do not work across machines on a network file system, and some file systems do not support them. The fallback
// is a heartbeat: the holder rewrites LOCK every few seconds, and its age is measured with the file system's own clock.

import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  linkSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileMode } from '../../../loglets/ports/node-modes.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isListeningAt, type LivenessSocket, listenAt } from './liveness-socket.ts'
import { bootIdOf, isProcessAlive, processStartId } from './process-liveness.ts'
import { readOptional } from './small-files.ts'

const lockAttemptsMax = 100
const heartbeatMs = 2000
/** A holder without a socket counts as dead after this time without a heartbeat. */
const heartbeatTimeoutMs = 10_000

interface Holder {
  readonly pid: number
  readonly started: string
  readonly nonce: string
  /** How to check liveness: `socket` or `beat`. Earlier releases leave it empty, and only their pid can be checked. */
  readonly kind: string
  readonly host: string
}

/**
 * Locks the directory `path` and returns an idempotent release function. `onLost` is called if another process takes
 * over the lock after missed heartbeats; nothing may be written after that.
 * @throws DATA_DIR_LOCKED
 */
export async function lockDirectory(path: string, onLost: () => void): Promise<() => void> {
  const file = join(path, 'LOCK')
  const nonce = randomBytes(8).toString('hex')
  const socket = await listenAt(path, `LOCK.${nonce}.sock`)
  const kind = socket === undefined ? 'beat' : 'socket'
  const content = `${process.pid} ${processStartId(process.pid) ?? 'unknown'} ${nonce} ${kind} ${safeHostname()}\n`
  const unique = `${file}.${nonce}`
  try {
    writeFileSync(unique, content, { mode: fileMode })
    await acquire(path, file, unique)
  } catch (error) {
    socket?.close()
    throw error
  } finally {
    rmSync(unique, { force: true })
  }
  socket?.linkTo(`${file}.sock`)
  let isRewriting = false
  let isHeld = true
  // A hung disk must block neither the event loop nor more than one thread.
  const heartbeat = setInterval(() => {
    if (isRewriting) return
    isRewriting = true
    void rewrite(file, content).then(isTaken => {
      isRewriting = false
      if (isTaken && isHeld) onLost()
    })
  }, heartbeatMs)
  heartbeat.unref()
  return () => {
    isHeld = false
    release(file, content, heartbeat, socket)
  }
}

/** Returns DATA_DIR_LOCKED if a process on this machine holds the lock. It writes nothing, and does not wait. */
export async function findLockConflict(path: string): Promise<LogloomError | undefined> {
  const isHeld = existsSync(join(path, 'LOCK.sock')) && (await isListeningAt(path, 'LOCK.sock'))
  if (!isHeld) return undefined
  const text = readOptional(join(path, 'LOCK'))
  return lockedError(path, text === undefined ? undefined : parseHolder(text))
}

function release(
  file: string,
  content: string,
  heartbeat: NodeJS.Timeout,
  socket: LivenessSocket | undefined,
): void {
  clearInterval(heartbeat)
  // Keep the socket open until LOCK is gone, so that no other process considers this one dead in between.
  if (readOptional(file) === content) {
    rmSync(`${file}.sock`, { force: true })
    rmSync(file, { force: true })
  }
  socket?.close()
}

/**
 * Installs `unique` as LOCK. A dead holder's successor is the process that creates `LOCK.after.NONCE` with that
 * holder's nonce. It is a hard link, so exactly one process succeeds and then replaces LOCK. A process that read the
 * chain earlier may still create a link, but it then sees that LOCK has changed and starts over.
 */
async function acquire(path: string, file: string, unique: string): Promise<void> {
  for (let attempts = 0; attempts < lockAttemptsMax; attempts++) {
    const first = readOptional(file)
    if (first === undefined && (await isListeningAt(path, 'LOCK.sock'))) throw lockedError(path)
    const dead = await deadHolders(path, file, first)
    const chain = dead.map(nonce => `${file}.after.${nonce}`)
    const link = chain.at(-1) ?? file
    if (!linkIfAbsent(unique, link)) continue
    if (link === file) return
    if (readOptional(file) !== first) {
      rmSync(link, { force: true })
      continue
    }
    // This process is now the only successor.
    renameSync(unique, file)
    for (const old of chain) rmSync(old, { force: true })
    for (const nonce of dead) rmSync(join(path, `LOCK.${nonce}.sock`), { force: true })
    return
  }
  throw new LogloomError('DATA_DIR_LOCKED', `${path} is being locked by another process`, { path })
}

/** The nonces of the dead holders, in succession order. Empty if there is no lock. @throws DATA_DIR_LOCKED */
async function deadHolders(
  path: string,
  file: string,
  first: string | undefined,
): Promise<string[]> {
  const nonces: string[] = []
  for (let text = first; text !== undefined; ) {
    const holder = parseHolder(text)
    if (await isAlive(path, file, holder)) throw lockedError(path, holder)
    nonces.push(holder.nonce)
    text = readOptional(`${file}.after.${holder.nonce}`)
  }
  return nonces
}

function parseHolder(text: string): Holder {
  const [pid = '', started = '', nonce = 'none', kind = '', host = ''] = text.trim().split(' ')
  return { pid: Number(pid), started, nonce: nonce.replace(/[^0-9a-z]/g, ''), kind, host }
}

function safeHostname(): string {
  return hostname().replace(/[^\w.-]/g, '') || '-'
}

function lockedError(path: string, holder?: Holder): LogloomError {
  const { pid, host = '' } = holder ?? {}
  const isElsewhere = host !== '' && host !== safeHostname()
  const holderName = pid === undefined ? 'another process' : `process ${pid}`
  return new LogloomError(
    'DATA_DIR_LOCKED',
    `${path} is in use by ${holderName}${isElsewhere ? ` on ${host}` : ''}`,
    { path, ...(pid === undefined ? {} : { pid }), ...(isElsewhere ? { host } : {}) },
  )
}

async function isAlive(path: string, file: string, holder: Holder): Promise<boolean> {
  if (holder.kind === '') return isProcessAlive(holder.pid, holder.started)
  if (holder.kind === 'socket') {
    if (await isListeningAt(path, `LOCK.${holder.nonce}.sock`)) return true
    // The holder ran on this machine and its socket is closed, so it is certainly dead.
    if (bootIdOf(holder.started) === bootIdOf(processStartId(process.pid) ?? 'unknown'))
      return false
  }
  return hasHeartbeat(path, file)
}

/** Waits until a new heartbeat appears or the heartbeat timeout expires. */
async function hasHeartbeat(path: string, file: string): Promise<boolean> {
  const last = modifiedMs(file)
  for (;;) {
    const now = modifiedMs(file)
    if (now === undefined || last === undefined) return false
    if (now !== last) return true
    if (fileSystemTimeMs(path) - last > heartbeatTimeoutMs) return false
    await sleep(heartbeatMs / 4)
  }
}

/** Opens the file first, which makes a network file system revalidate its cached attributes. */
function modifiedMs(file: string): number | undefined {
  try {
    closeSync(openSync(file, 'r'))
    return statSync(file).mtimeMs
  } catch (error) {
    if ((error as { code?: string }).code === 'ENOENT') return undefined
    throw error
  }
}

/** The current time according to the clock that timestamps files in this directory. */
function fileSystemTimeMs(path: string): number {
  const probe = join(path, `LOCK.${randomBytes(8).toString('hex')}.time`)
  try {
    writeFileSync(probe, '.')
    return statSync(probe).mtimeMs
  } finally {
    rmSync(probe, { force: true })
  }
}

/**
 * Rewrites the same bytes in place, so that readers never see a partial file. Leaves the file unchanged if it now
 * belongs to another holder. Disk errors are reported elsewhere.
 * @returns whether it belongs to another holder
 */
async function rewrite(file: string, text: string): Promise<boolean> {
  try {
    const handle = await open(file, 'r+')
    try {
      const buffer = Buffer.alloc(Buffer.byteLength(text) + 1)
      // Unlike `readFile`, this needs the thread pool only once. Without a length, Yarn's Plug'n'Play reads nothing.
      const { bytesRead } = await handle.read(buffer, 0, buffer.length, 0)
      if (buffer.toString('utf8', 0, bytesRead) !== text) return true
      await handle.write(text, 0)
    } finally {
      await handle.close()
    }
  } catch {}
  return false
}

function linkIfAbsent(from: string, to: string): boolean {
  try {
    linkSync(from, to)
    return true
  } catch (error) {
    if ((error as { code?: string }).code === 'EEXIST') return false
    throw error
  }
}
