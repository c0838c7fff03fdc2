// IP addresses and CIDR ranges as 128-bit numbers, so that all spellings of an address compare equal. An IPv4 address
// equals its IPv4-mapped IPv6 form, which is how a dual-stack listener reports it.

import { isIP } from 'node:net'

export interface IpRange {
  /** The number of trailing bits that may vary. */
  readonly hostBits: bigint
  /** The address without those bits. */
  readonly prefix: bigint
}

/** Ignores an IPv6 zone. Returns undefined if the string is not an IP address. */
export function parseAddress(text: string): bigint | undefined {
  const version = isIP(text)
  if (version === 0) return undefined
  const hex = (version === 4 ? `::ffff:${text}` : text)
    .replace(/%.*/, '')
    .replace(/\d+\.\d+\.\d+\.\d+$/, dotted =>
      Buffer.from(dotted.split('.').map(Number)).toString('hex').replace(/^.{4}/, '$&:'),
    )
  const [left = '', right = ''] = hex.split('::').map(half =>
    half
      .split(':')
      .map(group => group.padStart(4, '0'))
      .join(''),
  )
  return BigInt(`0x${left.padEnd(32 - right.length, '0')}${right}`)
}

/** Parses `ADDRESS` or `ADDRESS/LENGTH`. Returns undefined for anything else. */
export function parseRange(text: string): IpRange | undefined {
  const [, host = '', length] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const address = parseAddress(host)
  const bits = host.includes(':') ? 128 : 32
  const hostBits = BigInt(bits - Number(length ?? bits))
  if (address === undefined || hostBits < 0n) return undefined
  return { hostBits, prefix: address >> hostBits }
}

export function isInRange(address: bigint, { hostBits, prefix }: IpRange): boolean {
  return address >> hostBits === prefix
}
