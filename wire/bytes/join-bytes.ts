// Joins byte arrays; works in browsers too.

export function joinBytes(pieces: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0))
  let at = 0
  for (const piece of pieces) {
    bytes.set(piece, at)
    at += piece.length
  }
  return bytes
}

/** Joins views that follow each other in memory, without a copy. */
export function joinAdjacent(views: readonly Uint8Array[]): Uint8Array[] {
  const joined: Uint8Array[] = []
  for (const view of views) {
    const last = joined.at(-1)
    if (last?.buffer === view.buffer && last.byteOffset + last.length === view.byteOffset)
      joined[joined.length - 1] = new Uint8Array(
        last.buffer,
        last.byteOffset,
        last.length + view.length,
      )
    else joined.push(view)
  }
  return joined
}
