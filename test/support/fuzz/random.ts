// The fuzzers' PRNG: sfc32, 32 bits at a time, without allocation. A seed identifies a run, but failing inputs are
// still saved as files.

export class FuzzRandom {
  private a: number
  private b: number
  private c: number
  private counter = 1

  constructor(seed: number) {
    this.a = seed | 0
    this.b = Math.floor(seed / 2 ** 32) | 0
    this.c = 0x9e3779b9 | 0
    for (let i = 0; i < 12; i++) this.u32()
  }

  u32(): number {
    const t = (((this.a + this.b) | 0) + this.counter) | 0
    this.counter = (this.counter + 1) | 0
    this.a = this.b ^ (this.b >>> 9)
    this.b = (this.c + (this.c << 3)) | 0
    this.c = (this.c << 21) | (this.c >>> 11)
    this.c = (this.c + t) | 0
    return t >>> 0
  }

  /** 0 to n − 1. */
  below(n: number): number {
    return n <= 1 ? 0 : this.u32() % n
  }

  /** True with probability 1/`n`. */
  oneIn(n: number): boolean {
    return this.below(n) === 0
  }

  pick<T>(values: readonly T[]): T {
    return values[this.below(values.length)] as T
  }

  /** Usually small, occasionally large. */
  size(max: number): number {
    const bits = this.below(Math.ceil(Math.log2(max + 1)) + 1)
    return Math.min(max, this.below(2 ** bits))
  }
}
