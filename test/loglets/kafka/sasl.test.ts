import { expect, it } from 'vitest'
import { authenticate } from '../../../loglets/kafka/sasl.ts'

// The example of RFC 7677, section 3.
const nonce = 'rOprNGfwEbeRWgbNEkqO'
const fullNonce = `${nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0`
const challenge = `r=${fullNonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`
const signature = 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4='

async function scram(...responses: string[]): Promise<readonly string[]> {
  const sent: string[] = []
  const exchange = async (message: string): Promise<string> =>
    responses[sent.push(message) - 1] ?? ''
  await authenticate('scram-sha-256', 'user:pencil', exchange, nonce)
  return sent
}

it('computes the SCRAM proof of the RFC', async () => {
  expect(await scram(challenge, signature)).toEqual([
    `n,,n=user,r=${nonce}`,
    `c=biws,r=${fullNonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`,
  ])
})

it.each([
  ['a wrong signature', challenge, 'v=AAAA', 'could not prove'],
  ['another nonce', challenge.replace('rOpr', 'x'), signature, 'invalid SCRAM challenge'],
  ['too few iterations', challenge.replace('4096', '1'), signature, 'invalid SCRAM challenge'],
])('rejects a server with %s', async (_, first, final, message) => {
  await expect(scram(first, final)).rejects.toThrow(message)
})
