// The broker's side of one credit window (protocol.md 6.4).

const windowDecay = 15 / 16
/** A read from storage takes at most this part of the capacity that is left, so that one that hangs blocks no other. */
export const storageShare = 3 / 4

export class Credit {
  /** Deliveries can take it below zero. It is infinite if only the send buffer limits them. */
  bytes: number
  /** An estimate of the client's window: the recent peak of the credit. */
  windowBytes: number
  /** The sizes of the reads in flight. */
  reservedBytes = 0

  constructor(bytes: number) {
    this.bytes = bytes
    this.windowBytes = bytes
  }

  get availableBytes(): number {
    return this.bytes - this.reservedBytes
  }

  /**
   * What the next read from storage may reserve. Those reads share half of the window, so that other partitions
   * continue while storage is slow, even if the client returns credit by halves.
   */
  get storageBytes(): number {
    return Math.ceil(storageShare * (this.windowBytes / 2 - this.reservedBytes))
  }

  add(bytes: number, bytesMax: number): void {
    this.bytes = Math.min(this.bytes + bytes, bytesMax)
    this.windowBytes = Math.max(this.bytes, this.windowBytes * windowDecay)
  }
}
