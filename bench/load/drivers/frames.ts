// Sends pre-encoded produce requests and counts the responses.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { WebSocket } from 'ws'
import { encodeBatch, packFrame, unpackFrame } from '../../../wire/index.ts'
import type { FramesTarget, Load } from '../load.ts'
import { recordSource } from '../records.ts'
import { socketOptions } from '../socket-options.ts'
import type { Driver, Sender } from './driver.ts'
import { clientFrame, type RawLink, rawLink } from './raw-link.ts'

/** More than can be in flight, so that open requests have distinct ids. */
const framesMin = 256
/** Successful responses to a produce request are much shorter than errors, and need no decoding. */
const errorBytesMin = 80
/** Default when the broker sends no `retryAfterMs`. */
const retryMs = 100

export interface FrameConnection {
  /** Sends the frames round-robin. The one at index `i` must have the id `i + 1`, and hold `records`. */
  sender(frames: readonly Uint8Array[], records: number): Sender
  close(): void
}

interface ResponseError {
  readonly code: string
  readonly retryAfterMs?: number
}

interface OpenRequest {
  readonly resolve: (value: undefined) => void
  readonly reject: (error: unknown) => void
}

export async function framesDriver(target: FramesTarget): Promise<Driver> {
  const connection = await connectFrames(target)
  const encode = target.isPremasked ? clientFrame : (frame: Uint8Array) => frame
  // Frames take long to create, and some scenarios repeat one load in short time slices.
  let last: { readonly name: string; readonly frames: readonly Uint8Array[] } | undefined
  return {
    sender: load => {
      const name = JSON.stringify(load)
      if (last?.name !== name) last = { name, frames: createFrames(load).map(encode) }
      return connection.sender(last.frames, load.batchRecords ?? 1)
    },
  }
}

/** If the target `isPremasked`, frames must come from `clientFrame`. */
export async function connectFrames(target: FramesTarget): Promise<FrameConnection> {
  // Responses may arrive out of order. The requests are alike, so each response settles the oldest one.
  const open: OpenRequest[] = []
  let current: readonly Uint8Array[] = []
  let failure: unknown
  const fail = (error: unknown): void => {
    failure ??= error
    for (const { reject } of open.splice(0)) reject(error)
  }
  const onResponse = (response: Buffer): void => {
    const { id, error } = (response.length < errorBytesMin ? {} : unpackFrame(response)) as {
      id: number
      error?: ResponseError
    }
    if (error === undefined) open.shift()?.resolve(undefined)
    else if (error.code !== 'THROTTLED') fail(new Error(JSON.stringify(error)))
    else setTimeout(() => link.send(current[id - 1] as Uint8Array), error.retryAfterMs ?? retryMs)
  }
  const link = await (target.isPremasked
    ? rawLink(target.url, onResponse)
    : wsLink(target, onResponse))
  link.lost.catch(fail)
  const request = (frame: Uint8Array): Promise<undefined> =>
    new Promise((resolve, reject) => {
      if (failure !== undefined) throw failure
      open.push({ resolve, reject })
      link.send(frame)
    })
  const auth = target.token === undefined ? {} : { auth: { token: target.token } }
  const hello = packFrame({ op: 'hello', id: 0, protocol: 1, client: 'bench', ...auth })
  await request(target.isPremasked ? clientFrame(hello) : hello)
  return {
    sender: (frames, records) => {
      current = frames
      let sent = 0
      return { records, send: () => request(frames[sent++ % frames.length] as Uint8Array) }
    },
    close: () => link.close(),
  }
}

function createFrames(load: Load): readonly Uint8Array[] {
  const { topic, batchRecords = 1, partitions = 1 } = load
  const next = recordSource(load.records)
  const records = Array.from({ length: batchRecords }, () => ({ value: next().value as string }))
  const batch = encodeBatch(records, { now: Date.now() })
  return Array.from({ length: Math.max(framesMin, partitions) }, (_, i) =>
    packFrame({ op: 'produce', id: i + 1, topic, partition: i % partitions, batch }),
  )
}

async function wsLink(
  { url, caFile }: FramesTarget,
  onMessage: (payload: Buffer) => void,
): Promise<RawLink> {
  const ca = caFile === undefined ? {} : { ca: readFileSync(caFile) }
  const socket = new WebSocket(url, { ...socketOptions, ...ca }).on('message', onMessage)
  await once(socket, 'open')
  return {
    send: frame => socket.send(frame),
    lost: once(socket, 'close').then(() => {
      throw new Error(`lost the connection to ${url}`)
    }),
    close: () => socket.terminate(),
  }
}
