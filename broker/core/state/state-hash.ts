// A rolling hash of the state's logical changes (architecture.md 5.2). Brokers that applied the same log prefix have
// the same value, and so does a state rebuilt from a checkpoint. It detects divergence, but is not cryptographic.

import { getU32 } from '../../../wire/bytes/u64.ts'

/** Changes whenever the hashed content changes its meaning; hashes of different versions are not comparable. */
export const stateVersion = 1

export interface HashSample {
  /** Sample number: the hash covers the state just after position `at * hashCheckEvery` was passed. */
  readonly at: number
  readonly hash: string
}

export class StateHash {
  // Signed, because V8 would allocate a heap number for each unsigned value that needs the 32nd bit.
  private a = 0x9e3779b9 | 0
  private b = 0x85ebca6b | 0

  /** Mixes in a safe integer. */
  number(value: number): void {
    this.word(value | 0)
    this.word(Math.floor(value / 2 ** 32) | 0)
  }

  string(value: string): void {
    this.word(value.length)
    for (let i = 0; i < value.length; i++) this.word(value.charCodeAt(i))
  }

  bytes(value: Uint8Array): void {
    this.word(value.length)
    let at = 0
    for (; at + 4 <= value.length; at += 4) this.word(getU32(value, at) | 0)
    for (; at < value.length; at++) this.word(value[at] as number)
  }

  /** Mixes in the names and values of a flat object, whatever the order of its keys. */
  fields(object: Readonly<Record<string, unknown>>): void {
    this.string(JSON.stringify(object, Object.keys(object).sort()))
  }

  /** 16 hexadecimal digits. */
  digest(): string {
    return hex(this.a) + hex(this.b)
  }

  /** Continues from a digest. */
  restore(digest: string): void {
    this.a = Number.parseInt(digest.slice(0, 8), 16) | 0
    this.b = Number.parseInt(digest.slice(8), 16) | 0
  }

  private word(value: number): void {
    let a = Math.imul(this.a ^ value, 0xcc9e2d51)
    a = (a << 15) | (a >>> 17)
    const b = Math.imul(this.b ^ a, 0x1b873593)
    this.a = (Math.imul(a, 5) + 0xe6546b64 + this.b) | 0
    this.b = ((b << 13) | (b >>> 19)) ^ this.a
  }
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0')
}
