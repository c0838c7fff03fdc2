import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import {
  fakeVerifier,
  isScramVerifier,
  ScramExchange,
  type ScramHash,
} from '../../../../broker/core/security/scram.ts'
import { scramVerifiers } from '../../../../client/admin/scram-verifiers.ts'

/** The client-final message, implemented independently from RFC 5802. */
function lastMessage(hash: ScramHash, password: string, first: string, challenge: string): string {
  const [, nonce = '', salt = '', rounds = ''] =
    /^r=([^,]+),s=([^,]+),i=(\d+)$/.exec(challenge) ?? []
  const length = hash === 'sha256' ? 32 : 64
  const salted = pbkdf2Sync(password, Buffer.from(salt, 'base64'), Number(rounds), length, hash)
  const clientKey = createHmac(hash, salted).update('Client Key').digest()
  const storedKey = createHash(hash).update(clientKey).digest()
  const withoutProof = `c=biws,r=${nonce}`
  const signature = createHmac(hash, storedKey)
    .update(`${first},${challenge},${withoutProof}`)
    .digest()
  const proof = clientKey.map((byte, i) => byte ^ (signature[i] as number))
  return `${withoutProof},p=${Buffer.from(proof).toString('base64')}`
}

describe('SCRAM with an API key', () => {
  it.each(['sha256', 'sha512'] as const)('verifies a key by its verifiers (%s)', async hash => {
    const verifiers = await scramVerifiers('the key')
    expect(isScramVerifier(verifiers)).toBe(true)
    const first = 'n=id,r=fyko+d2lbbFgONRv9qkxdawL'
    const begin = (): ScramExchange => new ScramExchange(hash, `n,,${first}`, () => verifiers)
    const right = begin()
    expect(right.finish(lastMessage(hash, 'the key', first, right.challenge))).toMatch(/^v=/)
    const wrong = begin()
    expect(() => wrong.finish(lastMessage(hash, 'a key', first, wrong.challenge))).toThrow(/proof/)
    const other = begin()
    expect(() => other.finish(lastMessage(hash, 'the key', first, right.challenge))).toThrow(
      /does not match the first/,
    )
  })

  it('gives an unknown user a plausible and stable challenge', () => {
    const secret = new Uint8Array(32).fill(7)
    const saltOf = (user: string): string =>
      new ScramExchange('sha256', `n,,n=${user},r=x`, name => fakeVerifier(name, secret)).challenge
        .split(',')
        .slice(1)
        .join()
    expect(saltOf('a')).toBe(saltOf('a'))
    expect(saltOf('a')).not.toBe(saltOf('b'))
  })

  it.each(['', 'n,,n=a', 'p=tls-unique,,n=a,r=b', 'n,,r=b'])('rejects %j', message => {
    expect(() => new ScramExchange('sha256', message, () => new Uint8Array(212))).toThrow()
  })
})
