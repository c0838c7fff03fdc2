// Kafka's embedded consumer protocol. In a classic group, subscriptions and assignments pass through unchanged, and are
// parsed only to show partition owners or to convert the group (migration.ts).
//
//   subscription   i16 version · array of topic · nullable bytes · from version 1: owned partitions, as assigned
//   assignment     i16 version · array of { topic, array of i32 } · nullable bytes
//   array: i32 count, items      topic: i16 length, UTF-8      bytes: i32 length, bytes

export interface AssignedTopic {
  readonly topic: string
  readonly partitions: readonly number[]
}

/** The topic names; empty if the bytes are malformed. */
export function readSubscription(bytes: Uint8Array): readonly string[] {
  return parse(bytes, [], reader => reader.list(() => reader.string()))
}

/** The partitions that a subscription reports as owned; none if the member has revoked all before joining. */
export function readOwnedPartitions(bytes: Uint8Array): readonly AssignedTopic[] {
  return parse(bytes, [], (reader, version) => {
    if (version === 0) return []
    reader.list(() => reader.string())
    reader.skipBytes()
    return readTopics(reader)
  })
}

/** Empty if the bytes are malformed. */
export function readAssignment(bytes: Uint8Array): readonly AssignedTopic[] {
  return parse(bytes, [], readTopics)
}

/** Whether the assignor added data of its own to an assignment. */
export function hasUserData(assignment: Uint8Array): boolean {
  return parse(assignment, false, reader => {
    readTopics(reader)
    return reader.i32() > 0
  })
}

export function writeSubscription(topics: readonly string[]): Uint8Array {
  return Buffer.concat([i16(0), i32(topics.length), ...topics.map(string), i32(-1)])
}

export function writeAssignment(topics: readonly AssignedTopic[]): Uint8Array {
  const items = topics.flatMap(({ topic, partitions }) => [
    string(topic),
    i32(partitions.length),
    ...partitions.map(i32),
  ])
  return Buffer.concat([i16(0), i32(topics.length), ...items, i32(-1)])
}

function readTopics(reader: Reader): readonly AssignedTopic[] {
  return reader.list(() => ({
    topic: reader.string(),
    partitions: reader.list(() => reader.i32()),
  }))
}

function parse<T>(
  bytes: Uint8Array,
  malformed: T,
  read: (reader: Reader, version: number) => T,
): T {
  const reader = new Reader(bytes)
  try {
    const version = reader.i16()
    return version < 0 ? malformed : read(reader, version)
  } catch (error) {
    if (error instanceof RangeError) return malformed
    throw error
  }
}

/** @throws RangeError when reading past the end */
class Reader {
  private readonly bytes: Buffer
  private at = 0

  constructor(bytes: Uint8Array) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  }

  i16(): number {
    this.at += 2
    return this.bytes.readInt16BE(this.at - 2)
  }

  i32(): number {
    this.at += 4
    return this.bytes.readInt32BE(this.at - 4)
  }

  string(): string {
    const length = this.i16()
    this.at += length
    if (length < 0 || this.at > this.bytes.length)
      throw new RangeError('a string extends past the end')
    return this.bytes.toString('utf8', this.at - length, this.at)
  }

  skipBytes(): void {
    const length = this.i32()
    this.at += Math.max(0, length)
  }

  list<T>(read: () => T): readonly T[] {
    const items: T[] = []
    for (let remaining = this.i32(); remaining > 0; remaining--) items.push(read())
    return items
  }
}

function i16(value: number): Buffer {
  const bytes = Buffer.alloc(2)
  bytes.writeInt16BE(value)
  return bytes
}

function i32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}

function string(value: string): Buffer {
  const bytes = Buffer.from(value)
  return Buffer.concat([i16(bytes.length), bytes])
}
