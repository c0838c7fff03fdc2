// The gate forwards every byte in order, in slices of a bounded number of frames. Pausing the stream defers the rest,
// and in close-only mode only the peer's close frame passes.

import { Duplex } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { FrameBoundaries, FrameGate, framesPerSlice } from '../../../wire/transport/frame-gate.ts'
import { webSocketFrame } from '../../support/raw-socket.ts'

const pingOpcode = 9
const closeOpcode = 8
const empty = new Uint8Array()

/** A stream with a data listener like that of ws. */
function setUp(onSlice: (slice: Uint8Array) => void = () => {}) {
  const stream = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() })
  const pieces: Uint8Array[] = []
  stream.on('data', (slice: Uint8Array) => {
    pieces.push(slice)
    onSlice(slice)
  })
  const gate = new FrameGate(stream)
  let bytes = 0
  gate.onBytes = more => {
    bytes += more
  }
  return {
    stream,
    gate,
    pieces,
    come: async (...chunks: readonly Uint8Array[]): Promise<void> => {
      for (const chunk of chunks) {
        stream.push(chunk)
        await new Promise(resolve => setImmediate(resolve))
      }
    },
    passed: (): Buffer => Buffer.concat(pieces),
    counted: (): number => bytes,
  }
}

const ping = (): Uint8Array => webSocketFrame(empty, { opcode: pingOpcode })
const closeFrame = (): Uint8Array =>
  webSocketFrame(Buffer.from([3, 232, 111, 107]), { opcode: closeOpcode })

/** Deterministic pseudo-random numbers below `n`. */
function numbers(seed: number): (n: number) => number {
  let state = seed
  return n => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    return Math.floor((state / 2 ** 32) * n)
  }
}

function cut(bytes: Uint8Array, below: (n: number) => number, most: number): Uint8Array[] {
  const chunks: Uint8Array[] = []
  for (let at = 0; at < bytes.length; ) {
    const end = at + 1 + below(most)
    chunks.push(bytes.subarray(at, end))
    at = end
  }
  return chunks
}

/** Frames with all three length encodings, including some pings. */
function someFrames(below: (n: number) => number, count: number): Uint8Array[] {
  const sizes = [0, 1, 125, 126, 300, 65_535, 65_536, 70_000]
  return Array.from({ length: count }, () =>
    below(3) === 0
      ? webSocketFrame(Buffer.alloc(below(126)), { opcode: pingOpcode })
      : webSocketFrame(Buffer.alloc(sizes[below(sizes.length)] as number, below(256))),
  )
}

describe('frames', () => {
  it.each([1, 2, 3, 4, 5, 6, 7, 8])(
    'have the same boundaries however they are chunked (seed %i)',
    seed => {
      const below = numbers(seed)
      const frames = someFrames(below, 40)
      const heads = new FrameBoundaries()
      const ends: number[] = []
      let before = 0
      for (const chunk of cut(Buffer.concat(frames), below, [3, 40, 5000][seed % 3] as number)) {
        for (let at = 0; at < chunk.length; ) {
          at = heads.next(chunk, at)
          if (heads.isAtBoundary) ends.push(before + at)
        }
        before += chunk.length
      }
      let end = 0
      expect(ends).toEqual(frames.map(({ length }) => (end += length)))
    },
  )
})

describe('a gate', () => {
  it.each([1, 2, 3])('forwards every byte in order (seed %i)', async seed => {
    const below = numbers(seed)
    const all = Buffer.concat(someFrames(below, 60))
    const { come, passed, counted } = setUp()
    await come(...cut(all, below, 70_000))
    expect(passed().equals(all)).toBe(true)
    expect(counted()).toBe(all.length)
  })

  it('forwards a chunk with few frames unchanged', async () => {
    const chunk = Buffer.concat([webSocketFrame(Buffer.alloc(60_000)), ping()])
    const { come, pieces } = setUp()
    await come(chunk)
    expect(pieces).toEqual([chunk])
  })

  it('splits a chunk with many frames into slices', async () => {
    const frame = ping()
    const { come, pieces } = setUp()
    await come(Buffer.concat(Array.from({ length: framesPerSlice * 2 + 1 }, () => frame)))
    expect(pieces.map(({ length }) => length / frame.length)).toEqual([
      framesPerSlice,
      framesPerSlice,
      1,
    ])
  })

  it('defers the rest of a chunk while the stream is paused, preserving order', async () => {
    const all = Buffer.concat(
      Array.from({ length: 3 * framesPerSlice }, (_, i) => webSocketFrame(Buffer.from([i & 255]))),
    )
    const held = setUp(() => held.stream.pause())
    await held.come(all.subarray(0, 2000), all.subarray(2000))
    expect(held.pieces).toHaveLength(1)
    held.stream.push(null)
    let iterations = 0
    for (; !held.stream.readableEnded && iterations < 20; iterations++) {
      const before = held.pieces.length
      held.stream.resume()
      await new Promise(resolve => setImmediate(resolve))
      expect(held.pieces.length - before).toBeLessThanOrEqual(1)
    }
    expect(iterations).toBeGreaterThanOrEqual(3)
    expect(held.stream.readableEnded).toBe(true)
    expect(held.passed().equals(all)).toBe(true)
  })

  it('drops buffered bytes when the stream closes', async () => {
    const all = Buffer.concat(Array.from({ length: 2 * framesPerSlice }, ping))
    const held = setUp(() => held.stream.pause())
    await held.come(all, all)
    expect(held.pieces).toHaveLength(1)
    held.stream.resume()
    held.stream.destroy()
    await new Promise(resolve => held.stream.once('close', resolve))
    expect(held.pieces).toHaveLength(1)
    expect(held.stream.readableLength).toBe(0)
  })

  it('forwards nothing once the stream is destroyed', async () => {
    const ended = setUp(() => ended.stream.destroy())
    await ended.come(Buffer.concat(Array.from({ length: 3 * framesPerSlice }, ping)))
    expect(ended.pieces).toHaveLength(1)
  })

  it.each([1, 2, 3, 4, 5, 6])(
    'in close-only mode forwards only a close frame, however it is chunked (seed %i)',
    async seed => {
      const below = numbers(seed)
      const begun = webSocketFrame(Buffer.alloc(500, 7))
      const close = closeFrame()
      const { gate, come, passed, counted } = setUp()
      const all = Buffer.concat([begun, ...someFrames(below, 30), close, ping(), close])
      await come(all.subarray(0, 1 + below(400)))
      gate.allowOnlyClose()
      await come(
        ...cut(all.subarray(passed().length), below, [20, 90, 100_000][seed % 3] as number),
      )
      // Only the frame that ws had started and the close frame pass.
      expect(passed().equals(Buffer.concat([begun, close]))).toBe(true)
      expect(counted()).toBe(all.length)
    },
  )

  it('drops the rest of the chunk if it switches to close-only mode between slices', async () => {
    const frame = ping()
    const close = closeFrame()
    const shut = setUp(() => shut.gate.allowOnlyClose())
    await shut.come(Buffer.concat([...Array.from({ length: 5000 }, () => frame), close]))
    expect(shut.pieces.map(({ length }) => length)).toEqual([
      framesPerSlice * frame.length,
      close.length,
    ])
  })

  it('forwards nothing after a close frame', async () => {
    const close = closeFrame()
    const { come, pieces } = setUp()
    await come(Buffer.concat([ping(), close]), ping(), close)
    expect(Buffer.concat(pieces).equals(Buffer.concat([ping(), close]))).toBe(true)
  })

  it('requires ws to be the only data listener', () => {
    const stream = new Duplex({ read: () => {} })
    expect(() => new FrameGate(stream)).toThrow('in addition to the one from ws')
    stream.on('data', () => {})
    stream.on('data', () => {})
    expect(() => new FrameGate(stream)).toThrow('1 data listeners')
  })
})

describe('a gate with a receiver', () => {
  const bytesMax = 1 << 20
  const large = (shape = {}): Buffer => webSocketFrame(Buffer.alloc(200_000, 'abc'), shape)

  /** `all` has the receiver's messages too, as frames and in the order of their arrival. */
  function withReceiver() {
    const all: Uint8Array[] = []
    const messages: (readonly Buffer[])[] = []
    const context = setUp(slice => all.push(slice))
    const onChunks = (chunks: readonly Buffer[]): void => {
      messages.push(chunks)
      all.push(webSocketFrame(Buffer.concat(chunks)))
    }
    context.gate.receiver = { bytesMax, onChunks }
    return { ...context, messages, all: (): Buffer => Buffer.concat(all) }
  }

  it.each([1, 2, 3, 4, 5, 6])('keeps the order of all frames (seed %i)', async seed => {
    const below = numbers(seed)
    const bytes = Buffer.concat(someFrames(below, 80))
    const { come, all, messages, counted } = withReceiver()
    await come(...cut(bytes, below, [12_000, 70_000, 300_000][seed % 3] as number))
    expect(all().equals(bytes)).toBe(true)
    expect(counted()).toBe(bytes.length)
    expect(messages.length).toBeGreaterThan(0)
  })

  it('passes on views of the chunks, and counts them until the frame is complete', async () => {
    const frame = large()
    const { come, gate, messages, pieces } = withReceiver()
    await come(frame.subarray(0, 14), frame.subarray(14, 70_000))
    expect(gate.collectedBytes).toBe(70_000)
    await come(frame.subarray(70_000))
    const views = messages[0]?.map(({ buffer, length }) => buffer === frame.buffer && length)
    expect(views).toEqual([69_986, 130_014])
    expect([gate.collectedBytes, pieces.length]).toEqual([0, 0])
  })

  it.each<[string, readonly Uint8Array[]]>([
    ['text', [large({ opcode: 1 })]],
    ['a reserved bit', [large({ reserved: 4 })]],
    ['no mask', [webSocketFrame(Buffer.alloc(200_000), { masked: false })]],
    ['a mask that is not zero', [large().fill(1, 13, 14)]],
    ['too many bytes', [webSocketFrame(Buffer.alloc(bytesMax + 1))]],
    ['fragments', [large({ fin: false }), large({ opcode: 0 })]],
    ['a message inside another', [large({ fin: false }), ping(), large()]],
    ['a split header', [large().subarray(0, 13), large().subarray(13)]],
    ['small chunks', cut(large(), () => 1459, 0)],
  ])('leaves %s to ws', async (_, chunks) => {
    const { come, passed, messages } = withReceiver()
    await come(...chunks)
    expect(messages.length).toBe(0)
    expect(passed().equals(Buffer.concat(chunks))).toBe(true)
  })
})
