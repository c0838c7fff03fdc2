// The frames of the pipe between the engine and its parent (messages.ts). Large byte arrays, such as batches, follow
// the message instead of being copied into it.
//
//   length of the rest (u32) · length of the message (u32) · message in V8's serialization format · byte arrays

import { Deserializer, Serializer } from 'node:v8'

const attachedBytesMin = 4096
/** The space for both lengths. */
const lengths = new Uint8Array(8)

class FrameSerializer extends Serializer {
  readonly attachments: Uint8Array[] = []

  constructor() {
    super()
    ;(this as unknown as HostObjects)._setTreatArrayBufferViewsAsHostObjects(true)
  }

  _writeHostObject(bytes: Uint8Array): void {
    this.writeUint32(bytes.length)
    if (bytes.length < attachedBytesMin) this.writeRawBytes(bytes)
    else this.attachments.push(bytes)
  }
}

/** Documented, but missing from Node's types. */
interface HostObjects {
  _setTreatArrayBufferViewsAsHostObjects(flag: boolean): void
}

class FrameDeserializer extends Deserializer {
  private readonly frame: Buffer
  private at: number

  constructor(frame: Buffer) {
    const end = 4 + frame.readUInt32BE()
    super(frame.subarray(4, end))
    this.frame = frame
    this.at = end
  }

  _readHostObject(): Buffer {
    const length = this.readUint32()
    if (length < attachedBytesMin) return this.readRawBytes(length)
    return this.frame.subarray(this.at, (this.at += length))
  }
}

/** The message's typed arrays MUST be byte arrays, which arrive as Buffers. */
export function frameOf(message: unknown): readonly Uint8Array[] {
  const serializer = new FrameSerializer()
  serializer.writeRawBytes(lengths)
  serializer.writeHeader()
  serializer.writeValue(message)
  const { attachments } = serializer
  const head = serializer.releaseBuffer()
  head.writeUInt32BE(attachments.reduce((sum, { length }) => sum + length, head.length - 4))
  head.writeUInt32BE(head.length - lengths.length, 4)
  return [head, ...attachments]
}

/** Takes a frame without its first length. */
export function messageOf(frame: Buffer): unknown {
  const deserializer = new FrameDeserializer(frame)
  deserializer.readHeader()
  return deserializer.readValue()
}
