// An issuer may let users choose their names. No user can thereby impersonate the admin in audit logs, quotas or
// producer ownership.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { JwtChecker } from '../../../../broker/core/security/jwt.ts'
import { JwtIssuer } from '../../../support/broker/core/security/jwt-issuer.ts'

let issuer: JwtIssuer
let checker: JwtChecker

beforeAll(async () => {
  issuer = await JwtIssuer.start()
  const settings = {
    jwtJwksUrl: issuer.url,
    jwtJwksFile: '',
    jwtIssuer: issuer.name,
    jwtAudience: [issuer.audience],
    jwtPrincipalClaim: 'sub',
    jwtScopeClaim: '',
    jwtAlgorithms: ['RS256'],
    jwtClockToleranceMs: 0,
  }
  checker = new JwtChecker(
    settings,
    () => Date.now(),
    () => {},
  )
})

afterAll(() => issuer.close())

it.each(['admin', 'ANONYMOUS', '*', '', ' admin', 'admin ', 'admin\u200b', 'a\nb'])(
  'the name %j is rejected',
  async subject => {
    expect(await checker.check(await issuer.token({ subject }))).toEqual(
      expect.stringContaining('JWT: claim sub is not a name'),
    )
  },
)

it('other names are accepted unchanged', async () => {
  const found = await checker.check(await issuer.token({ subject: 'administrator' }))
  expect(found).toMatchObject({ name: 'User:administrator', superUser: false })
})
