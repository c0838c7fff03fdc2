// Bytes as a Latin-1 string, one character per byte. It sorts bytewise, compares with `===`, and costs much less memory
// than a small Buffer.

export function latin1Of(bytes: Uint8Array): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString('latin1')
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}

export function latin1Bytes(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}
