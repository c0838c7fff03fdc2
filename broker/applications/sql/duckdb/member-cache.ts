// Predicts the member names of a JSON object from the previous one, since the records of a topic mostly share them.
//
// For each member, it keeps the text from the end of the previous value (or the object's start) through the colon.

const membersMax = 256
const wordBytes = 4
const wordsMax = 16

export class MemberCache {
  /** For each member, what the caller has stored with its text. */
  readonly indexes = new Int32Array(membersMax)
  private readonly lengths = new Int32Array(membersMax)
  /** The last word of a text overlaps the one before it. */
  private readonly words = new Int32Array(membersMax * wordsMax)
  private bytes: Buffer = Buffer.alloc(0)
  private view: DataView = new DataView(this.bytes.buffer)

  /** Sets the buffer that positions refer to. */
  use(bytes: Buffer): void {
    if (bytes === this.bytes) return
    this.bytes = bytes
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  /** @returns the position after the member's colon, or -1 unless its text starts at `from` and ends by `end` */
  match(member: number, from: number, end: number): number {
    if (member >= membersMax) return -1
    const { view, words } = this
    const last = from + (this.lengths[member] as number) - wordBytes
    if (last < from || last + wordBytes > end) return -1
    let word = member * wordsMax
    for (let at = from; at < last; at += wordBytes)
      if (view.getInt32(at, true) !== words[word++]) return -1
    return view.getInt32(last, true) === words[word] ? last + wordBytes : -1
  }

  /** The text has at least four bytes, as in `,"":`. One that is too long is not kept. */
  set(member: number, from: number, to: number, index: number): void {
    if (member >= membersMax || to - from > wordsMax * wordBytes) return
    this.lengths[member] = to - from
    this.indexes[member] = index
    for (let at = from, word = member * wordsMax; at < to; at += wordBytes)
      this.words[word++] = this.view.getInt32(Math.min(at, to - wordBytes), true)
  }
}
