// Generates random messages. A schema reads from a fake reader that invents each value, so every field is covered
// without a second description of the schema.

import { KafkaFormatError, KafkaReader } from '../../../../../wire/kafka/codec/reader.ts'
import { FuzzRandom } from '../../../fuzz/random.ts'
import type { AnyApi, AnyType } from './schemas.ts'
import { requestBytes } from './wire.ts'

const letters = ['a', 'Z', '7', '-', '.', 'é', '漢', '🐟'] as const

export interface RandomOptions {
  /** Adds up to three tagged fields to each struct. */
  readonly tags?: boolean
  /** Makes some nullable strings, bytes and arrays null. */
  readonly nulls?: boolean
  /** Maximum array length; the minimum is 1. */
  readonly elementsMax?: number
}

/** A random message of this version, deterministic for a seed. */
export function randomMessage(
  type: AnyType,
  version: number,
  flexible: boolean,
  seed: number,
  options: RandomOptions = {},
): unknown {
  // Only the schema knows which fields are nullable. If it rejects a null, that field is non-null on the next attempt.
  const filled = new Set<number>()
  for (;;) {
    const reader = new RandomReader(version, flexible, seed, options, filled)
    try {
      return type.read(reader)
    } catch (error) {
      if (!(error instanceof KafkaFormatError) || reader.lastNull < 0) throw error
      filled.add(reader.lastNull)
    }
  }
}

/** An encoded request that uses all optional features. */
export function randomRequest(api: AnyApi, version: number, seed: number): Uint8Array {
  const options = { tags: true, nulls: true }
  const request = randomMessage(api.request, version, version >= api.flexibleFrom, seed, options)
  return requestBytes(api, { key: api.key, version, correlationId: 1, clientId: 'c' }, request)
}

interface Tags {
  left: number
  tag: number
  next: 'tag' | 'length' | 'start' | 'end'
}

class RandomReader extends KafkaReader {
  /** The index of the last value that was returned as null. */
  lastNull = -1
  private requested = 0
  private readonly random: FuzzRandom
  private readonly options: RandomOptions
  private readonly filled: ReadonlySet<number>
  /** The stack of tagged field sections being read. */
  private readonly open: Tags[] = []

  constructor(
    version: number,
    flexible: boolean,
    seed: number,
    options: RandomOptions,
    filled: ReadonlySet<number>,
  ) {
    super(new Uint8Array(0), version, flexible)
    this.random = new FuzzRandom(seed)
    this.options = options
    this.filled = filled
  }

  override int8(): number {
    // A null struct starts with -1.
    return this.random.below(2) - (this.options.nulls === true && this.random.oneIn(4) ? 1 : 0)
  }
  override int16(): number {
    return this.random.below(2 ** 16) - 2 ** 15
  }
  override uint16(): number {
    return this.random.below(2 ** 16)
  }
  override int32(): number {
    return this.random.u32() | 0
  }
  /** Never small, so that it can be distinguished from the narrower types. */
  override int64(): number {
    const value = (this.random.below(2 ** 20) + 1) * 2 ** 32 + this.random.u32()
    return this.random.oneIn(2) ? value : -value
  }
  override float64(): number {
    return this.random.u32() / 1024 + 0.5 ** 11
  }
  override uuid(): string {
    return this.someBytes(16).toString('hex')
  }
  override string(): string | null {
    if (this.isNull()) return null
    return Array.from({ length: 1 + this.random.below(9) }, () => this.random.pick(letters)).join(
      '',
    )
  }
  override plainData(): Uint8Array | null {
    const data = this.data()
    return data && new Uint8Array(data)
  }

  override data(): Uint8Array | null {
    return this.isNull() ? null : this.someBytes(1 + this.random.below(40))
  }
  override arrayLength(): number {
    return this.isNull() ? -1 : 1 + this.random.below(this.options.elementsMax ?? 3)
  }

  override tagCount(): number {
    return this.uvarint()
  }

  /** Called only for tagged fields: their count, then the tag and length of each. */
  override uvarint(): number {
    const inner = this.open.at(-1)
    if (inner?.next === 'tag') {
      inner.next = 'length'
      return inner.tag
    }
    if (inner?.next === 'length') {
      inner.next = 'start'
      return 0
    }
    const count = this.options.tags === true ? this.random.below(4) : 0
    if (count > 0) this.open.push({ left: count, tag: 0, next: 'tag' })
    return count
  }

  /** Read before and after a known tagged field. */
  override get remaining(): number {
    const inner = this.open.at(-1)
    if (inner?.next === 'start') inner.next = 'end'
    else this.endTag()
    return 0
  }

  /** Called to skip an unknown tagged field. */
  override take(): Uint8Array {
    this.endTag()
    return new Uint8Array(0)
  }

  private endTag(): void {
    const inner = this.open.at(-1)
    if (inner === undefined) return
    inner.left--
    inner.tag++
    inner.next = 'tag'
    if (inner.left === 0) this.open.pop()
  }

  private isNull(): boolean {
    const index = this.requested++
    if (this.options.nulls !== true || !this.random.oneIn(4) || this.filled.has(index)) return false
    this.lastNull = index
    return true
  }

  private someBytes(length: number): Buffer {
    return Buffer.from(Array.from({ length }, () => this.random.below(256)))
  }
}
