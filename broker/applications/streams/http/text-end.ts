/** The length of `bytes` without a UTF-8 sequence at the end that is incomplete. */
export function textEnd(bytes: Uint8Array): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back] as number
    if ((byte & 0xc0) === 0x80) continue
    const sequenceBytes = Math.clz32(~byte << 24)
    return sequenceBytes > back ? bytes.length - back : bytes.length
  }
  return bytes.length
}
