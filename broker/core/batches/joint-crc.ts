// Verifies the CRC-32 of many small stored batches in one pass. A call into native code costs several times as much as
// the checksum of a small batch, so the batches are copied, as they lie in the log, and turned into one message:
//
//   stored    header 8 │ body        │ framing │ header 8 │ body        │
//   checked   zeros    │ body* │ CRC*│ zeros   │ zeros    │ body* │ CRC*│     * the first four bytes are inverted
//
// A body followed by its own CRC leaves the CRC's register at zero, and zeros keep it there. So the register ends at
// zero if each batch is intact, and otherwise except with a probability of 2⁻³², as for a single batch.

import { batchMagic, batchVersion } from '../../../wire/batches/batch.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { kafkaVersion, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'

/** The largest range that {@link JointCrc.addRange} accepts. */
export const jointBytesMax = 256 << 10
const crcBytes = 4
/** zlib inverts the register before and after, so this stands for zero. */
const zeroRegister = 0xffff_ffff
/** The first four bytes of each format. */
const nativePrefix = (batchMagic * 256 + batchVersion) << 16
const kafkaPrefix = (batchMagic * 256 + kafkaVersion) << 16

/** Shared by all instances, so each MUST be used within one synchronous step. */
const scratch = new Uint8Array(jointBytesMax + crcBytes)
const view = new DataView(scratch.buffer)

export class JointCrc {
  private isIntact = true
  /** The offset of the current range in `scratch`, and its end. */
  private start = 0
  private end = 0
  /** The message ends here, before the CRC of its last batch. */
  private used = 0
  private lastCrc = 0

  /** Starts a range of the log whose batches are added next. `bytes` is not modified. */
  addRange(bytes: Uint8Array): void {
    if (this.used + bytes.length > jointBytesMax) this.flush()
    this.start = this.used
    this.end = this.start + bytes.length
    scratch.set(bytes, this.start)
  }

  /** Adds the batch at this byte of the current range. Batches MUST be added in order, and not overlap. */
  addBatch(at: number, length: number): void {
    const from = this.start + at
    const body = from + wrapperBytes
    if (length < wrapperBytes + crcBytes || from + length > this.end) {
      this.isIntact = false
      return
    }
    const prefix = view.getInt32(from)
    if (prefix !== kafkaPrefix && prefix !== nativePrefix) this.isIntact = false
    const crc = view.getInt32(from + crcBytes)
    view.setInt32(this.used, this.lastCrc, true)
    for (let i = this.used + crcBytes; i < body; i++) scratch[i] = 0
    view.setInt32(body, ~view.getInt32(body))
    this.lastCrc = ~crc
    this.used = from + length
  }

  /** Whether all batches are intact. */
  verify(): boolean {
    this.flush()
    return this.isIntact
  }

  private flush(): void {
    view.setInt32(this.used, this.lastCrc, true)
    const message = scratch.subarray(0, this.used + crcBytes)
    if (crc32(message, zeroRegister) !== zeroRegister) this.isIntact = false
    this.used = 0
    this.lastCrc = 0
  }
}
