// Decides how many zeros a small commit writes after its records.
//
//   |---- records ----|-- this commit --|------ zeros ------|
//
// A write that extends a file changes its metadata, so its sync also commits the file system's journal: a second flush.
// The commits that overwrite the zeros need only one. `fallocate` would not help, because the first write to each block
// still changes its extent. Recovery truncates the zeros as it does a torn write.

/** For a larger commit, writing its bytes twice costs more than the journal's blocks. */
const smallBytesMax = 8 << 10
const zeros = new Uint8Array(64 << 10)
/** The zeros must hold this many commits of the current size. */
const commitsMin = 4

/** The preallocation of one segment file. */
export class Preallocation {
  /** File offset at which the zeros end. */
  private end = 0
  /** The consecutive small commits so far. Their size limits the zeros, so that a mixed load wastes few. */
  private runStart = 0
  private runEnd = 0
  private readonly fileBytesMax: number

  /** A file of `fileBytesMax` has no zeros left, so that its trailer is at its end. */
  constructor(fileBytesMax: number) {
    this.fileBytesMax = fileBytesMax
  }

  /** The zeros to write after a commit of the file offsets `[from, to)`, if there should be some. */
  zerosAfter(from: number, to: number): Uint8Array | undefined {
    if (to - from > smallBytesMax) return undefined
    if (this.runEnd === 0 || from - this.runEnd > smallBytesMax) this.runStart = from
    this.runEnd = to
    const length = Math.min(zeros.length, from - this.runStart, this.fileBytesMax - to)
    if (to <= this.end || length < commitsMin * (to - from)) return undefined
    this.end = to + length
    return zeros.subarray(0, length)
  }

  hasZerosAfter(offset: number): boolean {
    return this.end > offset
  }

  /** Call it when the file was truncated or replaced. The next commit writes no zeros. */
  reset(): void {
    this.end = 0
    this.runEnd = 0
  }
}
