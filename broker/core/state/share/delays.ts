// A min-heap of delayed offsets by due time. An offset whose record is gone stays until it is due, and the caller skips
// it.

export class Delays {
  private readonly times: number[] = []
  private readonly offsets: number[] = []

  /** The earliest due time, in log time. */
  get first(): number {
    return this.times[0] ?? Number.POSITIVE_INFINITY
  }

  add(time: number, offset: number): void {
    let at = this.times.length
    while (at > 0) {
      const parent = (at - 1) >>> 1
      if ((this.times[parent] as number) <= time) break
      this.copy(parent, at)
      at = parent
    }
    this.times[at] = time
    this.offsets[at] = offset
  }

  /** Removes and returns the earliest offset. The heap MUST NOT be empty. */
  take(): number {
    const taken = this.offsets[0] as number
    const time = this.times.pop() as number
    const offset = this.offsets.pop() as number
    const { length } = this.times
    if (length === 0) return taken
    let at = 0
    for (;;) {
      let child = at * 2 + 1
      if (child >= length) break
      if (child + 1 < length && (this.times[child + 1] as number) < (this.times[child] as number))
        child++
      if ((this.times[child] as number) >= time) break
      this.copy(child, at)
      at = child
    }
    this.times[at] = time
    this.offsets[at] = offset
    return taken
  }

  clear(): void {
    this.times.length = 0
    this.offsets.length = 0
  }

  private copy(from: number, to: number): void {
    this.times[to] = this.times[from] as number
    this.offsets[to] = this.offsets[from] as number
  }
}
